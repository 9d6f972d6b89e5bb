package report_test

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"parley/chaos/check"
	"parley/chaos/report"
)

func guarantees(all ...check.Result) (out []report.Guarantee) {
	for _, c := range all {
		out = append(out, report.Guarantee{Result: c})
	}
	return out
}

func TestDecide(t *testing.T) {
	ok := check.Result{Name: "order", Verdict: check.OK}
	lost := check.Result{Name: "kept", Verdict: check.Violated, First: "lost"}
	slow := check.Result{Name: "avail", Verdict: check.Violated, Late: true, First: "slow"}
	unproven := check.Result{Name: "evidence", Verdict: check.Inconclusive, First: "unproven"}
	for _, c := range []struct {
		result  report.Result
		verdict report.Verdict
		reason  string
	}{
		{report.Result{Guarantees: guarantees(ok)}, report.Passed, ""},
		{report.Result{Guarantees: guarantees(ok, unproven)}, report.Inconclusive, "unproven"},
		{report.Result{Guarantees: guarantees(ok), Error: "no users"}, report.Inconclusive, "no users"},
		{report.Result{Guarantees: guarantees(unproven, slow)}, report.Failed, "slow"},
		{report.Result{Guarantees: guarantees(slow), Abort: "too long"}, report.Aborted, "too long"},
		{report.Result{Guarantees: guarantees(slow, lost), Abort: "too long"}, report.Failed, "lost"},
		{report.Result{Guarantees: guarantees(ok), Abort: "too long", Broken: []string{"still paused"}}, report.Failed, "still paused"},
	} {
		r := c.result
		r.Decide()
		if r.Verdict != c.verdict || !strings.HasSuffix(r.Reason, c.reason) {
			t.Errorf("%+v: want %s because of %q", r, c.verdict, c.reason)
		}
		var b strings.Builder
		var parsed struct {
			Suite struct {
				Tests    int `xml:"tests,attr"`
				Failures int `xml:"failures,attr"`
				Errors   int `xml:"errors,attr"`
			} `xml:"testsuite"`
		}
		if err := r.WriteJUnit(&b); err != nil {
			t.Fatal(err)
		}
		err := xml.Unmarshal([]byte(b.String()), &parsed)
		if s := parsed.Suite; err != nil || s.Tests != len(r.Guarantees)+1 || (s.Failures+s.Errors == 0) != (c.verdict == report.Passed) {
			t.Errorf("JUnit of a drill that %s: %v\n%s", c.verdict, err, b.String())
		}
	}
}

func TestWriteHTML_IsSelfContainedAndKeepsTextAsText(t *testing.T) {
	const attack = `<script src="http://x/">`
	began := time.Unix(1e9, 0)
	r := report.Result{
		Drill: "d", Description: attack, Began: began, Ended: began.Add(3 * time.Second), Broken: []string{attack}, Downtime: report.MonthlyErrorBudget / 8,
		Guarantees: guarantees(check.Result{Name: "kept", Verdict: check.Violated, First: attack}),
		Faults:     []report.Fault{{Name: attack, Began: began, Ended: began.Add(time.Second), Evidence: attack}},
		Step:       time.Second, Series: []check.Sample{{At: began, Acked: 3, P50: time.Microsecond, Max: time.Minute}, {At: began.Add(time.Second), Failed: 2}},
	}
	r.Decide()
	var b strings.Builder
	if err := r.WriteHTML(&b); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{"<script": false, "<link": false, "NaN": false, "ZgotmplZ": false, "<rect": true, "12.50 %": true, "Still broken": true} {
		if strings.Contains(b.String(), text) != want {
			t.Errorf("contains %q: %t", text, !want)
		}
	}
}
