package report

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"parley/bench/workload"
	"parley/internal/problem"
)

// Config selects the workloads and the output files.
type Config struct {
	Quick    bool
	Markdown string   // path of the Markdown report; "" = standard output
	Gobench  string   // file in Go's benchmark format; "" = none
	Only     []string // names of workloads; none = all
	Engines  bool     // run the workloads for external database servers instead
	// Rows is an optional file that stores results between invocations. The report includes the
	// stored rows of workloads that were not rerun, so it can be built incrementally.
	Rows string
}

// benchmark is a named workload with an optional limit on its number of runs.
type benchmark struct {
	name string
	runs int // 0 = Env.Runs
	run  func(context.Context, *workload.Env) ([]workload.Row, error)
}

// embeddedBenchmarks returns the workloads of docs/benchmarks.md. With quick, they are just large
// enough to exercise every step.
func embeddedBenchmarks(quick bool) []benchmark {
	few := 3
	sockets, many, typical, idle, members := 1000, 5000, workload.TypicalSize(), workload.Idle{Sockets: 5000, Channels: 10}, workload.BytesSize()
	routes, beside, indexing, quiet, moving := workload.RoutesSize(), workload.BesideSize(), workload.IndexingSize(), workload.QuietSize(), workload.MovingSize()
	far, reactions := workload.FarMovingSize(), workload.ReactionsSize()
	idleMoves, connect, presence, autocomplete := workload.IdleMovingSize(), workload.ConnectSize(), workload.PresenceSize(), workload.AutocompleteSize()
	copying, spreading := workload.CopyingSize(), workload.SpreadingSize()
	push, broadcast, transfer, upload := workload.PushSize(), workload.BroadcastSize(), workload.TransferSize(), workload.UploadMemorySize()
	signIns, standby := workload.SignInsSize(), workload.StandbySize()
	if quick {
		few, signIns.Users = 1, 50
		sockets, many, idle, members = 200, 500, workload.Idle{Sockets: 500, Channels: 10}, workload.Bytes{Members: 500}
		typical = workload.Typical{Channels: 100, Members: 50, Online: 10, Sockets: 200}
		routes = workload.Routes{Table: 100_000, Published: 10_000, Changes: 50}
		beside.Typical, beside.Messages, indexing.Messages = typical, 5000, 5000
		quiet, moving = workload.Quiet{Settle: 5 * time.Second, For: 5 * time.Second}, workload.Moving{Sockets: 500, PerS: 20, Moves: 4, Every: 4}
		reactions.Typical, reactions.Readers, reactions.Within = typical, 100, 2*time.Second
		standby.Typical = typical
		idleMoves = workload.IdleMoving{Channels: 2000, Moves: 1}
		connect.Many, presence.Users, presence.BaselineUsers, autocomplete.Users = 100, 500, 100, 2000
		far.Moves, copying.Messages = 4, 5000
		spreading = workload.Spreading{Workspaces: 10_000, Cells: 20}
		push.Channels, broadcast.Members, broadcast.Connected = 20, 4000, 500
		transfer.Bytes, upload.Bytes = 16_000_000, 50_000_000
	}
	return []benchmark{
		{"fan-out", 0, workload.Fanout{Sockets: sockets, InFlight: 16}.Run},
		{"large fan-out", 0, workload.Fanout{Sockets: many, InFlight: 16}.Run},
		{"single fan-out", 0, workload.Fanout{Sockets: sockets, InFlight: 1}.Run},
		{"typical", 0, typical.Run},
		{"builds", 0, typical.CompareBuilds},
		{"beside import", few, beside.Run},
		{"reactions", few, reactions.Run},
		{"connect", few, connect.Run},
		{"presence", few, presence.Run},
		{"autocomplete", few, autocomplete.Run},
		{"indexing", few, indexing.Run},
		{"idle", few, idle.Run}, // each run is a cold start, and memory use hardly varies
		{"idle cluster", few, quiet.Run},
		{"moves", 0, moving.Run},
		{"far moves", 0, far.Run},
		{"idle channel moves", 0, idleMoves.Run},
		{"standby", few, standby.Run},
		{"copying", few, copying.Run},
		{"push", few, push.Run},
		{"broadcast", 1, broadcast.Run}, // one run has 40,000 pushes
		{"transfer", few, transfer.Run},
		{"upload memory", few, upload.Run},
		{"sign-in", few, signIns.Run},
		{"link", 0, workload.LinkSize().Run},
		{"bytes", few, members.Run}, // counted, not timed
		{"routes", 0, routes.Run},
		{"spreading", few, spreading.Run},
		{"commit", 0, workload.CommitSize().Run},
	}
}

// engineBenchmarks returns the workloads for cells on external database servers.
func engineBenchmarks(quick bool) []benchmark {
	posts, lag, cells, moving := workload.EnginePostsSize(), workload.SearchLagSize(), workload.TwoCells{Load: 10 * time.Second}, workload.EngineMovingSize()
	if quick {
		posts.Typical = workload.Typical{Channels: 100, Members: 10, Online: 10, Sockets: 200}
		lag.For, cells.Load, moving.Moves = 5*time.Second, 2*time.Second, 2
	}
	return []benchmark{
		{"posts", 0, posts.Run},
		{"drivers", 0, workload.Drivers{}.Run},
		{"lag", 0, lag.Run},
		{"two-cells", 0, cells.Run},
		{"moves", 0, moving.Run},
	}
}

// selectBenchmarks returns the workloads that c selects.
func selectBenchmarks(c Config) ([]benchmark, error) {
	benchmarks := embeddedBenchmarks(c.Quick)
	if c.Engines {
		benchmarks = engineBenchmarks(c.Quick)
	}
	if len(c.Only) == 0 {
		return benchmarks, nil
	}
	known := make([]string, len(benchmarks))
	for i, w := range benchmarks {
		known[i] = w.name
	}
	for _, name := range c.Only {
		if !slices.Contains(known, name) {
			return nil, problem.Field("only", "unknown workload %q; choose from: %s", name, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(benchmarks, func(w benchmark) bool { return !slices.Contains(c.Only, w.name) }), nil
}

// Duration and number of runs in quick mode.
const (
	quickDuration = time.Second
	quickRuns     = 2
)

// Run runs the selected workloads and writes the report. A failed workload is listed in the report
// and does not stop the others.
func Run(ctx context.Context, e *workload.Env, c Config, out io.Writer) error {
	env := *e
	if c.Quick {
		env.Runs, env.For, env.Warm = quickRuns, quickDuration, quickDuration/2
		env.Profile = min(env.Profile, quickDuration)
	}
	benchmarks, err := selectBenchmarks(c)
	if err != nil {
		return err
	}
	p := page{began: time.Now(), env: env, engines: c.Engines}
	var bench bytes.Buffer
	for _, w := range benchmarks {
		one := env
		if w.runs > 0 {
			one.Runs = min(w.runs, env.Runs)
		}
		one.Say = func(line string) { env.Say(w.name + ": " + line) }
		rows, err := w.run(ctx, &one)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			p.failed = append(p.failed, fmt.Sprintf("%s: %s", w.name, problem.Show(err)))
			continue
		}
		p.rows = append(p.rows, rows...)
		gobench(&bench, rows)
	}
	if p.rows, err = mergeStoredRows(c, p.rows); err != nil {
		return err
	}
	var b bytes.Buffer
	p.write(ctx, &b)
	if err := writeOutput(c.Gobench, bench.Bytes(), io.Discard); err != nil {
		return err
	}
	if err := writeOutput(c.Markdown, b.Bytes(), out); err != nil {
		return err
	}
	if len(p.failed) > 0 {
		return problem.New(problem.Internal, "%d workloads could not be measured: %s", len(p.failed), p.failed[0])
	}
	return Faults(p.rows)
}

// writeOutput writes b to the named file, or to w if name is empty.
func writeOutput(name string, b []byte, w io.Writer) error {
	if name == "" {
		_, err := w.Write(b)
		return err
	}
	if err := os.WriteFile(name, b, 0o644); err != nil { //nolint:gosec // reports are meant to be world-readable
		return problem.Wrap(err, problem.Unavailable, "cannot write %s", name)
	}
	return nil
}

// mergeStoredRows merges rows into the file c.Rows and returns all its rows, in order of first
// appearance. Rows are matched by workload and metric name.
func mergeStoredRows(c Config, rows []workload.Row) ([]workload.Row, error) {
	if c.Rows == "" {
		return rows, nil
	}
	var kept []workload.Row
	b, err := os.ReadFile(c.Rows)
	if err == nil {
		err = json.Unmarshal(b, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, problem.Wrap(err, problem.Invalid, "cannot read stored results from %s", c.Rows)
	}
	for _, r := range rows {
		i := slices.IndexFunc(kept, func(k workload.Row) bool { return k.Workload == r.Workload && k.Measure == r.Measure })
		if i < 0 {
			kept = append(kept, r)
			continue
		}
		kept[i] = r
	}
	b, err = json.MarshalIndent(kept, "", "  ")
	if err == nil {
		err = writeOutput(c.Rows, b, nil)
	}
	return kept, err
}
