package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"parley/bench/internal/workday"
	"parley/bench/load"
	"parley/chaos/check"
)

// workdayTable builds result rows from the trials of this build and of the earlier one, by round.
type workdayTable struct {
	name   string
	trials [2][][]workdayRun
	rows   []Row
}

// add appends a row with one value per round. Its targets apply to this build's values.
func (t *workdayTable) add(measure string, targets []Target, of func(round []workdayRun) float64) *Row {
	var values [2][]float64
	for build, rounds := range t.trials {
		for _, round := range rounds {
			values[build] = append(values[build], of(round))
		}
	}
	row := Row{Workload: t.name, Measure: measure, Targets: targets}
	row.set(values[0], values[1])
	t.rows = append(t.rows, row)
	return &t.rows[len(t.rows)-1]
}

// addRun is like add, for rounds of one run.
func (t *workdayTable) addRun(measure string, targets []Target, of func(workdayRun) float64) *Row {
	return t.add(measure, targets, func(round []workdayRun) float64 { return of(round[0]) })
}

func (r *workdayRunner) rows(trials [2][][]workdayRun) []Row {
	t := &workdayTable{name: fmt.Sprintf("working day at %g ×", r.Load), trials: trials}
	switch {
	case r.Search:
		t.name = "working day"
		t.add("highest passing multiple", atLeast(4, 10), highestPassing).Against = earlierBuild
	case r.seeds():
		t.name += ", " + r.Event
		t.addSeeding()
	case workday.Event(r.Event) == workday.Scrub:
		t.name += ", " + r.Event
		t.addScrub()
	case r.stalls():
		t.name += fmt.Sprintf(", %s on the %s", r.Event, r.target())
		if r.Leader {
			t.name += " and Raft leader"
		}
		t.addRecovery()
	case r.drains():
		t.name += ", " + r.Event
		t.addDrain()
	case r.Event != "":
		t.name += ", " + r.Event
		t.addEvent(workday.Event(r.Event))
	default:
		t.addActions()
	}
	if r.Cluster == nil && !r.Search && !r.seeds() && !r.stalls() && !r.drains() && workday.Event(r.Event) != workday.Scrub {
		cpu := t.addRun("server CPU, cores", nil, func(run workdayRun) float64 { return run.serverCores })
		switch cpu.Against = earlierBuild; {
		case r.Event != "":
		case cpu.Floor != nil: // the targets then apply to the ratio
			cpu.Targets = atMost(1)
		case r.Machines == 1 && r.Load == 1:
			cpu.Targets = atMost(0.4, 0.25)
		}
		t.addRun("load generator CPU, cores", nil, func(run workdayRun) float64 { return run.generatorCores })
		t.addRun("peak memory of a server, MB", atMost(1000), func(run workdayRun) float64 { return float64(run.peakRSS) / 1e6 })
	}
	first := &t.rows[0]
	if r.BeforeEvent > 0 {
		first.Timeline = medianTimeline(slices.Concat(trials[0]...))
	}
	for _, run := range slices.Concat(trials[0]...) {
		first.Counts = addCounts(first.Counts, r.faults(run))
	}
	for build, name := range []string{"Parley", earlierBuild} {
		for _, run := range slices.Concat(trials[build]...) {
			first.Notes = append(first.Notes, r.describe(name, run)...)
		}
	}
	return t.rows
}

func highestPassing(round []workdayRun) (highest float64) {
	for _, run := range round {
		if run.Failure() == "" {
			highest = max(highest, run.load)
		}
	}
	return highest
}

func inMilliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func (t *workdayTable) addActions() {
	for _, a := range workday.Actions() {
		var targets []Target
		if a.HasLimit() {
			targets = atMost(inMilliseconds(workday.P99Limit))
		}
		t.addRun(string(a)+" p99, ms", targets, func(run workdayRun) float64 { return inMilliseconds(run.Steady[a].P99) })
	}
}

func (t *workdayTable) addSeeding() {
	t.addRun("time until the standby is ready, s", nil, func(run workdayRun) float64 { return run.seeding.Seconds() })
	t.addRun("the same on an idle cell, s", nil, func(run workdayRun) float64 { return run.idleSeeding.Seconds() })
	t.addRun("delivery p99, ms", nil, func(run workdayRun) float64 { return inMilliseconds(run.Steady[workday.Delivery].P99) })
	own := workdayTable{name: t.name, trials: [2][][]workdayRun{t.trials[0]}} // beside a baseline, the target would apply to their ratio
	own.addRun("beside the load ÷ idle", atMost(1.5, 1.1), func(run workdayRun) float64 { return run.seeding.Seconds() / run.idleSeeding.Seconds() })
	t.rows = append(t.rows, own.rows...)
}

func (t *workdayTable) addScrub() {
	t.addRun("delivery p99 during the scrub, ms", atMost(inMilliseconds(workday.P99Limit)), func(run workdayRun) float64 { return inMilliseconds(run.Steady[workday.Delivery].P99) })
	t.addRun("the same without a scrub, ms", nil, func(run workdayRun) float64 { return inMilliseconds(run.plainDelivery) })
	t.addRun("duration of the scrub, s", nil, func(run workdayRun) float64 { return run.recovery.Seconds() })
}

// duringStalls measures the posts of all users during a gray failure.
func (run workdayRun) duringStalls() check.Recovery {
	return check.MeasureRecovery(run.Posts, run.stalled.Began, run.stalled.Ended)
}

func (t *workdayTable) addRecovery() {
	t.addRun("until 95 % of posts take under 200 ms again, s", atMost(15, 5), func(run workdayRun) float64 {
		return run.duringStalls().After.Seconds()
	})
	t.addRun("longest wait, s", nil, func(run workdayRun) float64 {
		return max(run.Steady.LongestWait(), run.Displaced.LongestWait()).Seconds()
	})
	t.addFailedPosts()
}

func (t *workdayTable) addDrain() {
	t.addRun("until the zone serves no user, s", atMost(30, 10), func(run workdayRun) float64 { return run.drained.Unused.Seconds() })
	t.addRun("until its standbys have left too, s", nil, func(run workdayRun) float64 { return run.drained.Empty.Seconds() })
	t.addRun("longest wait of a post, s", atMost(2, 0.5), func(run workdayRun) float64 {
		return max(run.Steady[workday.Post].Max, run.Displaced[workday.Post].Max).Seconds()
	})
	t.addFailedPosts()
}

func (t *workdayTable) addFailedPosts() {
	t.addRun("failed posts", atMost(0), func(run workdayRun) float64 {
		return float64(run.Steady[workday.Post].Failed() + run.Displaced[workday.Post].Failed())
	})
}

func (t *workdayTable) addEvent(e workday.Event) {
	if e == workday.Reboot {
		t.addRun("from the machine's start until the standby is ready, s", atMost(15, 5), func(run workdayRun) float64 { return run.recovery.Seconds() })
	}
	steady, displaced := atMost(2, 0.3), atMost(2, 0.3)
	if e.IsFault() {
		steady, displaced = atMost(5, 2), atMost(15, 5)
	}
	t.addRun("longest wait on a surviving edge, s", steady, func(run workdayRun) float64 { return run.Steady.LongestWait().Seconds() })
	if e != workday.Move {
		t.addRun("longest wait of a user who reconnects, s", displaced, func(run workdayRun) float64 { return run.Displaced.LongestWait().Seconds() })
	}
	t.addRun("failed posts on surviving sockets", atMost(0), func(run workdayRun) float64 { return float64(run.Steady[workday.Post].Failed()) })
	if e.IsFault() {
		t.addReconnects()
	}
}

// addReconnects adds what the clients did after a fault.
func (t *workdayTable) addReconnects() {
	for _, row := range []struct {
		measure string
		of      func(workdayRun) float64
	}{
		{"failed posts of users who reconnect", func(run workdayRun) float64 { return float64(run.Displaced[workday.Post].Failed()) }},
		{"connection attempts of the lost machine's users", func(run workdayRun) float64 { return float64(run.DisplacedAttempts) }},
		{"connection attempts of the other users", func(run workdayRun) float64 { return float64(run.SteadyAttempts) }},
		{"load generator CPU in the 10 s after the fault, cores", func(run workdayRun) float64 { return run.generatorAfterFault }},
	} {
		t.addRun(row.measure, nil, row.of)
	}
}

// faults returns the errors that make the benchmark fail. A search overloads the server on purpose, and an event
// may fail any action but a post on a surviving socket.
func (r *workdayRunner) faults(run workdayRun) load.Counts {
	c := load.Counts{Posts: run.Steady[workday.Post].Count, Delivered: run.Steady[workday.Delivery].Count, Lost: run.Skipped, Doubled: run.Duplicated}
	if r.Search {
		return c
	}
	c.Lost, c.Broken = c.Lost+run.Undelivered, run.Broken
	for a, o := range run.Steady {
		if r.Event == "" || a == workday.Post {
			c.Refused, c.TimedOut, c.Rejection = c.Refused+o.Refused, c.TimedOut+o.TimedOut, cmp.Or(c.Rejection, o.Error)
		}
	}
	return c
}

// describe returns notes on a run's verdict, its rates and its failed actions.
func (r *workdayRunner) describe(build string, run workdayRun) []string {
	verdict := "passed"
	if failure := run.Failure(); failure != "" {
		verdict = "did not pass: " + failure
	}
	perS := func(a workday.Action) float64 {
		return float64(run.Steady[a].Count+run.Displaced[a].Count) / run.Took.Seconds()
	}
	notes := []string{fmt.Sprintf("%s at %.3g × %s; per second, %.0f posts, %.0f deliveries and %.0f read marks",
		build, run.load, verdict, perS(workday.Post), perS(workday.Delivery), perS(workday.ReadMark))}
	if r.stalls() { // the limits of a day without faults do not apply
		posts, outcome := run.duringStalls(), "recovered"
		if !posts.Recovered {
			outcome = "did not recover before the fault ended"
		}
		notes[0] = fmt.Sprintf("%s %s, with %d of %d posts slow; %s", build, outcome, posts.Slow, posts.Posts, run.stalled.Description)
	}
	if r.drains() {
		notes = append(notes, run.drained.Description)
	}
	for _, a := range workday.Actions() {
		if o := run.Steady[a]; o.Failed() > 0 && !r.Search {
			notes = append(notes, fmt.Sprintf("%s: %s", build, o.Describe(a)))
		}
	}
	return notes
}
