package scaling_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"parley/bench/skewed"
	"parley/internal/collect"
)

const (
	// largeFactor gives the large workspace 30 times the users, 20 times the channels and 11 times the messages of the small one.
	largeFactor = 0.05
	// A step fails if it reads more than tolerance times as much as in the small workspace, plus the slack.
	tolerance = 2
)

// slack returns the work that is too little to matter. It also covers the differences that random IDs and batching cause.
func slack() work {
	return work{sqliteSteps: 1000, pebbleKeys: 100, pebbleBytes: 16 << 10, indexPostings: 100, blobObjects: 10, blobBytes: 16 << 10}
}

// comparison is the outcome of one step in both workspaces.
type comparison struct {
	name         string
	small, large outcome
}

// TestEveryOperationCostsWhatItsResultCosts logs the work of each step if it is verbose.
func TestEveryOperationCostsWhatItsResultCosts(t *testing.T) {
	t.Setenv("PARLEY_CONFIG_DIR", t.TempDir()) // commands read the user's sign-ins there
	sites := [2]*site{newSite(t, skewed.Small()), newSite(t, skewed.Large(largeFactor))}
	var names [2][]string
	var outcomes [2][]outcome
	var running sync.WaitGroup
	for i, size := range []string{"small", "large"} {
		running.Go(func() { t.Run(size, func(t *testing.T) { names[i], outcomes[i] = sites[i].runAll(t) }) })
	}
	if running.Wait(); t.Failed() {
		return
	}
	var all []comparison
	for i, name := range names[0] {
		if slices.Index(names[0], name) != i {
			t.Errorf("two steps are named %q; distinguish them with named", name)
		}
		all = append(all, comparison{name, outcomes[0][i], outcomes[1][i]})
		if testing.Verbose() {
			t.Logf("%s: small: %v, large: %v", name, outcomes[0][i], outcomes[1][i])
		}
	}
	for _, failure := range judge(all, exceptions(sites[0].size, sites[1].size)) {
		t.Error(failure)
	}
}

// runAll runs the script and the discovered steps, which come after the creation of what they need.
func (s *site) runAll(t *testing.T) (names []string, outcomes []outcome) {
	t.Helper()
	s.start(t)
	before := slices.Concat(creationSteps(), readSteps())
	after := slices.Concat(changeSteps(), accountSteps(), commandSteps(), deletionSteps())
	steps := slices.Concat(before, s.discover(slices.Concat(before, after)), after)
	for operation := range notRun() {
		if !slices.ContainsFunc(steps, func(p step) bool { return p.operation == operation }) {
			t.Errorf("there is no operation %s; remove it from notRun", operation)
		}
	}
	for _, p := range steps {
		if _, skip := notRun()[p.operation]; !skip {
			if o := s.measure(p); p.caller != guest || !errors.Is(o.err, errDenied) {
				names, outcomes = append(names, p.name()), append(outcomes, o)
			}
		}
	}
	return names, outcomes
}

// exception lets the work of some steps grow.
type exception struct {
	steps  *regexp.Regexp
	growth growth
	reason string
}

// allow returns an exception for each pattern, which is a regular expression for whole words at the start of a step's name.
func allow(g growth, reason string, patterns ...string) []exception {
	return collect.Map(patterns, func(p string) exception { return exception{regexp.MustCompile(`^(` + p + `)( |$)`), g, reason} })
}

// growth returns the factor by which a step's work may grow.
type growth func(comparison) float64

// judge returns a message for each step that was refused or read too much, and for each exception that no step needs.
func judge(all []comparison, exceptions []exception) (failures []string) {
	needed := make([]bool, len(exceptions))
	for _, c := range all {
		if c.small.err != nil || c.large.err != nil {
			failures = append(failures, fmt.Sprintf("%s did not run; give it a step in the script that succeeds\n\tsmall: %v\n\tlarge: %v",
				c.name, c.small.err, c.large.err))
			continue
		}
		factor := 1.0
		if i := slices.IndexFunc(exceptions, func(e exception) bool { return e.steps.MatchString(c.name) }); i >= 0 {
			// The lower threshold keeps a step that is near the limit from failing both with and without its exception.
			needed[i] = needed[i] || c.excess(tolerance*0.75, slack().times(0.5)) != ""
			factor = max(exceptions[i].growth(c), 1)
		}
		// A channel server caches recent changes for a while, so a step may find all of the small workspace there.
		allowed, scaled := slack(), slack().times(tolerance*factor)
		if factor > 1 {
			allowed[pebbleKeys], allowed[pebbleBytes] = scaled[pebbleKeys], scaled[pebbleBytes]
		}
		if excess := c.excess(tolerance*factor, allowed); excess != "" {
			failures = append(failures, fmt.Sprintf("%s reads more in the large workspace; fix that, or add an exception%s",
				c.name, excess))
		}
	}
	for i, e := range exceptions {
		if !needed[i] {
			failures = append(failures, fmt.Sprintf("no step needs the exception %s (%s); remove it", e.steps, e.reason))
		}
	}
	return failures
}

// excess describes the units in which the work has grown by more than a factor and the slack.
func (c comparison) excess(factor float64, slack work) string {
	var text strings.Builder
	small, large := c.small.reads.total(), c.large.reads.total()
	for u := range units {
		if limit := factor*float64(small[u]) + float64(slack[u]); float64(large[u]) > limit {
			fmt.Fprintf(&text, "\n\t%d instead of %d %s, limit %.0f; %s", large[u], small[u], u, limit, c.large.reads.describe(u))
		}
	}
	return text.String()
}
