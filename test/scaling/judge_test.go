package scaling_test

import (
	"errors"
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	steps := func(n int) outcome { return outcome{reads: reads{{}: work{sqliteSteps: n}}} }
	tenfold := allow(func(comparison) float64 { return 10 }, "it lists everything", "list")
	for name, c := range map[string]struct {
		large      outcome
		exceptions []exception
		want       string
	}{
		"the same work":                {large: steps(1200)},
		"a scan":                       {large: steps(10_000), want: "reads more"},
		"a scan with an exception":     {large: steps(10_000), exceptions: tenfold},
		"more than an exception gives": {large: steps(100_000), exceptions: tenfold, want: "reads more"},
		"a needless exception":         {large: steps(1200), exceptions: tenfold, want: "remove it"},
		"a refusal":                    {large: outcome{err: errors.New("404")}, want: "did not run"},
	} {
		got := strings.Join(judge([]comparison{{"list as owner", steps(1000), c.large}}, c.exceptions), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the failures are %q, want %q", name, got, c.want)
		}
	}
}
