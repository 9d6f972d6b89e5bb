package results

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"parley/chaos/check"
	"parley/chaos/report"
)

// Names of checks in a report.
const (
	pauseCheck     = "avail"
	isolationCheck = "walls"
)

// pauseBudget finds the first, and thus lowest, limit in a violation of pauseCheck.
var pauseBudget = regexp.MustCompile(`exceeds the budget of (?:p99|max) ([^,;]+)`)

// verdict returns the verdict of the run's report, unless the drill failed outside the report's checks.
func (r *Run) verdict() report.Verdict {
	switch {
	case r.OK:
		return report.Passed
	case r.Report == nil:
		return report.Inconclusive
	case r.Report.Verdict == report.Passed:
		return report.Failed
	default:
		return r.Report.Verdict
	}
}

// failedChecks returns the checks that were violated or inconclusive.
func (r *Run) failedChecks() []report.Guarantee {
	if r.Report == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.Report.Guarantees), func(g report.Guarantee) bool { return g.Verdict == check.OK })
}

// verdictCell returns the verdict and every reason for it as the content of a table cell.
func (r *Run) verdictCell() string {
	if r.OK {
		return string(report.Passed)
	}
	var reasons []string
	if r.Report.TooSlowToJudge() {
		reasons = append(reasons, r.Report.Reason)
	}
	for _, g := range r.failedChecks() {
		reasons = append(reasons, describeFailure(g))
	}
	if r.Error != "" {
		reasons = append(reasons, r.Error)
	}
	reason := cmp.Or(strings.Join(reasons, "; "), "a latency budget was exceeded")
	return "**" + string(r.verdict()) + "**: " + strings.NewReplacer("|", `\|`, "\n", "; ").Replace(reason)
}

func describeFailure(g report.Guarantee) string {
	switch budget := pauseBudget.FindStringSubmatch(g.First); {
	case g.Late && g.Name == pauseCheck && budget != nil:
		return "pause over " + budget[1]
	case g.Late && g.Name == isolationCheck:
		return "control group latency"
	default:
		return cmp.Or(g.First, "the check `"+g.Name+"` was "+string(g.Verdict))
	}
}
