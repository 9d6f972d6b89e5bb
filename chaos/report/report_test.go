package report_test

import (
	"encoding/xml"
	"errors"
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

func TestReport_ShowsFailoversAndUnprotectedPeriods(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(1e9+s, 0) }
	r := report.Result{
		Drill: "d", Began: at(0), Ended: at(100), Step: time.Second, Series: []check.Sample{{At: at(0), Acked: 1}},
		Faults:      []report.Fault{{Name: "partition", Began: at(10), Ended: at(26)}, {Name: "kill", Began: at(26), Ended: at(40)}, {Name: "move", Began: at(70), Ended: at(71)}},
		Failovers:   []report.Failover{{Workspace: "acme", From: "a", To: "b", At: at(20)}},
		Unprotected: []report.Period{{Workspace: "acme", Began: at(20), Ended: at(70)}, {Workspace: "acme", Began: at(90)}},
	}
	r.Decide()
	var page, text strings.Builder
	if err := errors.Join(r.WriteHTML(&page), r.WriteText(&text)); err != nil {
		t.Fatal(err)
	}
	for want, count := range map[string]int{
		`<line class="failover" x1="234.8"`:                    2, // once in each chart
		`<rect class="unprotected" x="234.8" y="204" width="4`: 2,
		`<rect class="unprotected" x="860.6" y="204" width="8`: 2,
		"<td>acme failed over from a to b":                     1,
		"1:30 – 1:40":                                          1,
		`kill<br><span class="unprotected">acme had no`:        1,
	} {
		if got := strings.Count(page.String(), want); got != count {
			t.Errorf("the page has %q %d times, want %d", want, got, count)
		}
	}
	if !strings.Contains(text.String(), "could not fail over: no. 2\n") {
		t.Errorf("the text does not name the second fault alone:\n%s", &text)
	}
}
