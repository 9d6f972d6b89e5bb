package report

import (
	"context"
	"slices"
	"strings"
	"time"

	"parley/bench/workload"
	"parley/internal/problem"
)

// benchmark is a named workload with an optional limit on its number of runs.
type benchmark struct {
	name string
	runs int // 0 = Env.Runs
	run  runFunc
}

type runFunc = func(context.Context, *workload.Env) ([]workload.Row, error)

// section is one table of a page.
type section struct {
	title      string // "" = directly under the Results heading
	notes      string // Markdown under the table; it must not contain measured values
	benchmarks []benchmark
	onRequest  bool // its workloads run only if Config.Only names them
	// metrics, if not nil, selects the rows that the manual shows for each workload. They are shown even if a run had
	// errors, and a resumed report does not measure them again.
	metrics map[string][]string
}

// few limits the runs of workloads that are slow or whose results hardly vary.
const few = 3

// sizes holds the parameters of the workloads that a quick run scales down.
type sizes struct {
	openLoop             workload.OpenLoop
	sockets, manySockets int
	idle                 workload.Idle
	neighbour            workload.Neighbour
	overload             workload.Overload
	scheduled            workload.Scheduled
}

func fullSizes() *sizes {
	return &sizes{
		openLoop: workload.OpenLoopSize(), sockets: 1000, manySockets: 5000, idle: workload.Idle{Sockets: 5000, Channels: 10, TLS: true},
		neighbour: workload.NeighbourSize(), overload: workload.OverloadSize(), scheduled: workload.ScheduledSize(),
	}
}

// quickSizes returns sizes that are just large enough to exercise every step.
func quickSizes() *sizes {
	s := fullSizes()
	typical := workload.Typical{Channels: 100, Members: 50, Online: 10, Sockets: 500}
	search := workload.Search{Sustain: 2 * time.Second, Rounds: 1, Seed: 1}
	s.openLoop.Typical, s.openLoop.Search, s.openLoop.ReferenceDuration = typical, search, quickDuration
	s.sockets, s.manySockets, s.idle.Sockets = 200, 500, 500
	s.neighbour.Typical, s.neighbour.Clients, s.neighbour.Duration = typical, 32, 2*time.Second
	s.overload.Typical, s.overload.Search, s.overload.Messages = typical, search, 5000
	s.scheduled.Messages, s.scheduled.Within = 1000, 2*time.Second
	return s
}

// optionalSections returns the workloads on embedded stores that run only on request.
func optionalSections(s *sizes) []section {
	openLoopTLS := s.openLoop
	openLoopTLS.TLS, openLoopTLS.QUIC = true, true
	return []section{
		{title: "Open-loop load", notes: openLoopNotes, benchmarks: []benchmark{
			{"open-loop", few, s.openLoop.Run},
			{"open-loop TLS", few, openLoopTLS.Run},
		}},
		{title: "Fan-out and idle connections", notes: fanOutNotes, benchmarks: []benchmark{
			{"fan-out", 0, workload.Fanout{Sockets: s.sockets, InFlight: 16}.Run},
			{"fan-out TLS", 0, workload.Fanout{Sockets: s.sockets, InFlight: 16, TLS: true}.Run},
			{"large fan-out", 0, workload.Fanout{Sockets: s.manySockets, InFlight: 16}.Run},
			{"single fan-out", 0, workload.Fanout{Sockets: s.sockets, InFlight: 1}.Run},
			{"typical", 0, s.openLoop.Typical.Run},
			{"idle", few, s.idle.Run},
		}},
		{title: "Overload", notes: overloadNotes, benchmarks: []benchmark{
			{"neighbour", few, s.neighbour.Run},
			{"overload", few, s.overload.Run},
		}},
		{title: "Other workloads", benchmarks: []benchmark{
			{"scheduled", few, s.scheduled.Run},
			{"builds", few, s.openLoop.CompareBuilds},
		}},
	}
}

// engineSections returns the sections of docs/benchmarks-engines.md, and the workloads on engines that run only on request.
func engineSections(quick bool) []section {
	day, lag := workload.EngineWorkdaySize(), workload.SearchLagSize()
	if quick {
		day = workload.EngineWorkday{Users: 200, Sockets: 100, Messages: 1000, Duration: 5 * time.Second}
		lag.For = 5 * time.Second
	}
	return []section{
		{title: "Scaling out", notes: replicaNotes, benchmarks: []benchmark{{"replicas", 0, day.CompareReplicas}}},
		{title: "Moves and search", notes: moveAndSearchNotes, benchmarks: []benchmark{
			{"workday-move", 0, day.MoveBetweenStores},
			{"lag", 0, lag.Run},
		}},
		{title: "Other workloads", onRequest: true, benchmarks: []benchmark{{"workday", 0, day.Run}}},
	}
}

// sections returns the sections of the page that c selects.
func (c Config) sections() []section {
	if c.Engines {
		return engineSections(c.Quick)
	}
	s := fullSizes()
	if c.Quick {
		s = quickSizes()
	}
	s.openLoop.Rounds = c.rounds()
	sections := []section{newPublishedPlan(c.Quick, s.openLoop).section()}
	for _, optional := range append(optionalSections(s), c.stubs...) {
		optional.onRequest = true
		sections = append(sections, optional)
	}
	return sections
}

// selectBenchmarks returns the named workloads in page order, or those of a complete page if only is
// empty.
func selectBenchmarks(sections []section, only []string) (selected []benchmark, _ error) {
	const all = "all"
	known := []string{all}
	for _, s := range sections {
		for _, b := range s.benchmarks {
			known = append(known, b.name)
			if slices.Contains(only, b.name) || slices.Contains(only, all) || len(only) == 0 && !s.onRequest {
				selected = append(selected, b)
			}
		}
	}
	for _, name := range only {
		if !slices.Contains(known, name) {
			return nil, problem.Field("only", "unknown workload %q; choose from: %s", name, strings.Join(known, ", "))
		}
	}
	return selected, nil
}
