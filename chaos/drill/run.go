// Package drill breaks a cluster of real processes, one fault after the other,
// under the load of a swarm, and checks after each that no promise was broken and
// no pause was longer than its budget.
package drill

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/internal/sleep"
)

// Config says what is drilled, and with what.
type Config struct {
	Binary string // parley, built with the tag failpoints
	Etcd   string // etcd, built from its Go module
	// Engines is the script tools/engines/engines: the cells store in its sets, and
	// the first one's parts are processes. "" = embedded stores.
	Engines string
	Dir     string // for data, logs and histories
	Short   bool   // shorter waits, pauses not judged, and on engines only what stores meet
	Only    []string
	Script  swarm.Script
	Speed   float64
	Away    time.Duration // how long an engine is away, in its drills; 0 = as long as each says
	Out     io.Writer     // for people
	Log     *slog.Logger
}

// Result is what one drill found.
type Result struct {
	Drill   Drill
	Took    time.Duration
	Err     error // of the drill itself
	Report  check.Report
	API     time.Duration // the longest operator's write
	Control swarm.Progress
	Swarm   swarm.Progress
	Storm   *stormResult
	Stood   time.Duration // the longest that the machine did nothing at all meanwhile
}

// Spans of a drill: the steady state before its fault, and after it.
const (
	steadyDuration   = 3 * time.Second
	recoveryDuration = 4 * time.Second
	connectTimeout   = 30 * time.Second
	quietPeriod      = 1500 * time.Millisecond
	quietTimeout     = 60 * time.Second
	// warmUpDuration is how long people talk to engines that have just started before the first
	// fault: their compilers take the machine for a minute or two.
	warmUpDuration = 90 * time.Second
)

// Run runs the drills, and returns what each found. The error is of the cluster
// itself; whether the drills went well, the results say.
func Run(ctx context.Context, cfg Config) (results []Result, err error) {
	drills, err := cfg.drills()
	if err != nil {
		return nil, err
	}
	w, err := startCluster(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.stop()) }()
	if cfg.Engines != "" {
		fmt.Fprintln(cfg.Out, "warming the engines up")
		warm := Drill{Name: "warm-up", Do: func(ctx context.Context, w *cluster) error { return sleep.For(ctx, w.scaled(warmUpDuration)) }}
		if r := w.run(ctx, warm, warm.Name); r.Err != nil {
			return nil, fmt.Errorf("before the first drill: %w", r.Err)
		}
	}
	for _, d := range drills {
		fmt.Fprintf(cfg.Out, "%-23s %s … ", d.Name, d.Title)
		r := w.run(ctx, d, d.Name)
		for try := 2; try <= maxAttempts && r.explainedByStall() && ctx.Err() == nil; try++ {
			fmt.Fprintf(cfg.Out, "%s; the machine stood still for %s: again … ", r.summary(), formatDuration(r.Stood))
			if err := w.waitForRecovery(ctx); err != nil {
				return results, fmt.Errorf("after %s the cluster does not heal: %w", d.Name, err)
			}
			r = w.run(ctx, d, fmt.Sprintf("%s-%d", d.Name, try))
		}
		if ctx.Err() != nil { // it says nothing of the drill
			return results, ctx.Err()
		}
		fmt.Fprintln(cfg.Out, r.summary())
		results = append(results, r)
		if err := w.waitForRecovery(ctx); err != nil {
			return results, fmt.Errorf("after %s the cluster does not heal: %w", d.Name, err)
		}
	}
	if cfg.Engines != "" {
		return results, w.waitForConsistentStores(ctx)
	}
	return results, nil
}

// engineAckBaseline is what one ack of a hundred takes without any fault when a machine of
// two cores has a dozen engines on it. Budgets are for what faults add.
//
// The short form runs wherever tests do, also on a machine that is busy with others'
// work: there it looks for broken promises, and for what takes so long that it hangs.
const (
	engineAckBaseline = 500 * time.Millisecond
	hangThreshold     = 40 * time.Second
)

// applicable are the drills that suit the cells' stores.
func (c Config) applicable() (out []Drill) {
	for _, d := range Drills() {
		switch {
		case c.Short:
			d.P99, d.Max, d.Control = hangThreshold, hangThreshold, hangThreshold
			if d.API > 0 {
				d.API = hangThreshold
			}
		case c.Engines != "" && !d.Engines:
			d.P99, d.Max = d.P99+engineAckBaseline, d.Max+engineAckBaseline
		}
		if c.Engines == "" && !d.Engines || c.Engines != "" && !d.Embedded {
			out = append(out, d)
		}
	}
	return out
}

// inShortMode says that the short form has a drill. On embedded stores it has all; on engines
// those whose faults stores meet.
func (c Config) inShortMode(d Drill) bool { return d.Short || c.Engines == "" }

func (c Config) drills() ([]Drill, error) {
	var out []Drill
	for _, d := range c.applicable() {
		if len(c.Only) > 0 && !slices.Contains(c.Only, d.Name) || len(c.Only) == 0 && c.Short && !c.inShortMode(d) {
			continue
		}
		out = append(out, d)
	}
	for _, name := range c.Only {
		if !slices.ContainsFunc(out, func(d Drill) bool { return d.Name == name }) {
			return nil, fmt.Errorf("there is no drill %q; `parley chaos list` names them", name)
		}
	}
	return out, nil
}

// run runs one drill from its steady state to its verdict. Its people, channels and files
// are called by name.
func (w *cluster) run(ctx context.Context, d Drill, name string) (r Result) {
	began := time.Now()
	r = Result{Drill: d}
	longestStall := monitorStalls()
	defer func() { r.Took, r.Stood = time.Since(began), longestStall() }()
	c, err := w.newWorkload(ctx, d, name)
	if err != nil {
		r.Err = err
		return r
	}
	appends := w.appendOffsets()
	stopPosting, finish := w.startWorkload(ctx, c)
	w.mu.Lock()
	w.swarm, w.cancelPosting, w.apiLatency, w.storm, w.violations = c, stopPosting, 0, nil, nil
	w.mu.Unlock()
	r.Err = w.runPhases(ctx, d, c)
	r.Err = errors.Join(r.Err, finish())
	r.Control, r.Swarm = c.Progress(history.RoleControl), c.Progress(history.RoleSwarm)
	r.API, r.Storm, r.Report.Checks = w.apiLatency, w.storm, w.violations
	if r.Err != nil {
		return r
	}
	file, err := w.copyAppends(name, appends)
	if err != nil {
		r.Err = err
		return r
	}
	r.Report, r.Err = checkHistories(d, c.file, file)
	r.Report.Checks = append(r.Report.Checks, w.violations...)
	return r
}

// runPhases is the drill's story: steady state, fault, recovery.
func (w *cluster) runPhases(ctx context.Context, d Drill, c *workload) error {
	settle, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if err := c.Settle(settle); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	if err := sleep.For(ctx, steadyDuration); err != nil {
		return err
	}
	c.rec.Add(history.Record{Kind: history.Fault, Name: d.Name, State: history.Begin})
	err := d.Do(ctx, w)
	c.rec.Add(history.Record{Kind: history.Fault, Name: d.Name, State: history.Ended})
	if err != nil {
		return fmt.Errorf("the fault could not be made, or undone: %w", err)
	}
	if err := sleep.For(ctx, recoveryDuration); err != nil {
		return err
	}
	c.rec.Add(history.Record{Kind: history.Healed})
	return sleep.For(ctx, steadyDuration)
}

// waitForQuiet waits until everything that is on its way has arrived.
func (w *cluster) waitForQuiet(ctx context.Context, c *workload) {
	until := time.Now().Add(quietTimeout)
	last, since := int64(-1), time.Now()
	for time.Now().Before(until) && sleep.For(ctx, 100*time.Millisecond) == nil {
		if now := c.Progress("").Frames; now != last {
			last, since = now, time.Now()
		}
		if time.Since(since) >= quietPeriod && c.Idle() {
			return
		}
	}
}

// checkHistories checks a drill's histories.
func checkHistories(d Drill, files ...string) (check.Report, error) {
	run, err := check.Load(files...)
	if err != nil {
		return check.Report{}, err
	}
	o := check.Options{Key: history.DefaultKey, Quiet: d.Quiet, ControlMax: d.Control, Budgets: map[string]check.Budget{d.Name: {P99: d.P99, Max: d.Max}}}
	if d.Quiet {
		o.MinPosts = 1
	}
	return run.Check(o), nil
}

// waitForRecovery waits until every process and part is there again.
func (w *cluster) waitForRecovery(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, name := range append(w.servingNames(), w.controlNames()...) {
		if err := w.waitForReady(ctx, name); err != nil {
			return err
		}
	}
	_, err := w.leader(ctx)
	return err
}

func (w *cluster) waitForReady(ctx context.Context, name string) error {
	for {
		_, err := w.call(ctx, http.MethodGet, name, "/readyz", nil)
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("%s is not ready: %w", name, err)
		}
	}
}

// appendFile is the append log of a cell's process, which a test build writes.
func (w *cluster) appendFile(name string) string { return filepath.Join(w.Dir, name, "append.jsonl") }

// appendOffsets is how far the cells' append logs have come; a cell that was never up has none yet.
func (w *cluster) appendOffsets() map[string]int64 {
	out := map[string]int64{}
	for _, c := range w.cells() {
		for _, name := range c.names() {
			out[name] = 0
			if info, err := os.Stat(w.appendFile(name)); err == nil {
				out[name] = info.Size()
			}
		}
	}
	return out
}

// copyAppends writes what the cells appended since into one file of the drill.
func (w *cluster) copyAppends(name string, from map[string]int64) (file string, err error) {
	file = filepath.Join(w.cfg.Dir, name+".append.jsonl")
	out, err := os.Create(file)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	buffered := bufio.NewWriter(out)
	for process, at := range from {
		if err := copyFrom(buffered, w.appendFile(process), at); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return file, buffered.Flush()
}

func copyFrom(out io.Writer, file string, at int64) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // only read
	if _, err := in.Seek(at, io.SeekStart); err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return err
}
