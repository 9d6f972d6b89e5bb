package convoy

import (
	"fmt"
	"strings"
)

// blocker is the reason why a workspace cannot be moved.
type blocker struct{ slug, reason string }

func (p *planner) addBlocker(slug, format string, args ...any) {
	p.blockers = append(p.blockers, blocker{slug, fmt.Sprintf(format, args...)})
}

// maxListed is the number of additional workspaces listed by name under one reason.
const maxListed = 10

// formatBlockers lists each distinct reason once, because hundreds of workspaces may share it.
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
		lines = append(lines, "the same applies to "+strings.Join(slugs, ", ")+more)
	}
	return strings.Join(lines, "\n")
}
