package convoy

import (
	"fmt"
	"strings"
)

// blocker is why a workspace has to stay.
type blocker struct{ slug, reason string }

func (p *planner) addBlocker(slug, format string, args ...any) {
	p.blockers = append(p.blockers, blocker{slug, fmt.Sprintf(format, args...)})
}

// maxListed is how many workspaces are named beside the one whose reasons are theirs, too.
const maxListed = 10

// formatBlockers tells each reason once: hundreds of workspaces may have the same.
func formatBlockers(all []blocker) string {
	var order []string
	byReason := map[string][]blocker{}
	for _, s := range all {
		key := strings.ReplaceAll(s.reason, "workspace "+s.slug, "")
		if byReason[key] == nil {
			order = append(order, key)
		}
		byReason[key] = append(byReason[key], s)
	}
	var lines []string
	for _, key := range order {
		first, others := byReason[key][0], byReason[key][1:]
		lines = append(lines, strings.TrimSuffix(first.reason, "\n"))
		if len(others) == 0 {
			continue
		}
		var slugs []string
		for _, s := range others[:min(maxListed, len(others))] {
			slugs = append(slugs, s.slug)
		}
		more := ""
		if n := len(others) - len(slugs); n > 0 {
			more = fmt.Sprintf(" and %d more", n)
		}
		lines = append(lines, "the same goes for "+strings.Join(slugs, ", ")+more)
	}
	return strings.Join(lines, "\n")
}
