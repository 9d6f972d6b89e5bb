package drill

import (
	"errors"
	"testing"
	"time"

	"parley/chaos/check"
)

// A drill is retried only if a machine stall can explain its failure.
func TestResult_ExplainedByStall(t *testing.T) {
	late := check.Result{Name: "avail", Verdict: check.Violated, Late: true}
	broken := check.Result{Name: "kept", Verdict: check.Violated}
	few := check.Result{Name: "avail", Verdict: check.Inconclusive}
	for name, c := range map[string]struct {
		r    Result
		want bool
	}{
		"late, machine stood":             {Result{Stood: time.Second, Report: check.Report{Checks: []check.Result{late}}}, true},
		"late, machine ran":               {Result{Stood: 100 * time.Millisecond, Report: check.Report{Checks: []check.Result{late}}}, false},
		"a broken promise, machine stood": {Result{Stood: time.Second, Report: check.Report{Checks: []check.Result{late, broken}}}, false},
		"too few posts, machine stood":    {Result{Stood: time.Second, Report: check.Report{Checks: []check.Result{few}}}, true},
		"no fault made, machine stood":    {Result{Stood: time.Second, Err: errors.New("not settled")}, true},
		"green":                           {Result{Stood: time.Second}, false},
	} {
		if got := c.r.explainedByStall(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
