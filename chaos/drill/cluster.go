package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"parley/chaos/check"
	"parley/chaos/fault"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/process"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// cluster is the cluster under test: its processes and the fault-injecting proxies between edges,
// cells and engines. Its methods also run operator commands.
type cluster struct {
	*layout
	cfg     Config
	procs   map[string]*process.Process
	relays  map[topology.GatewayID]*fault.Relay
	proxies map[string]*fault.Wire // by node name, such as cassandra-1
	web     *http.Client

	procConfigs map[string]process.Config // of the parley processes, for a restart with another binary
	cliBinary   string
	api         controlv1connect.ControlServiceClient

	mu         sync.Mutex
	swarm      *workload      // the current drill's workload
	storm      *stormResult   // the current drill's reconnect times, if measured
	apiLatency time.Duration  // highest control plane write latency in the current drill
	violations []check.Result // detected by the current drill itself, outside the history checks
	notes      []string       // the current drill's own measurements
}

const (
	drainTimeout = 15 * time.Second
	drainSpread  = 6 * time.Second
	startTimeout = 3 * time.Minute // three new Cassandra nodes need a minute to create their tables on a busy machine
	adminTimeout = 30 * time.Second
)

// scaled returns d, or a third of d in short mode.
func (w *cluster) scaled(d time.Duration) time.Duration {
	if w.cfg.Short {
		return d / 3
	}
	return d
}

// rounds returns the repeat count n, reduced in short mode.
func (w *cluster) rounds(n int) int {
	if w.cfg.Short {
		return max(n/5, 1)
	}
	return n
}

// reportViolation records an invariant violation. late marks a latency violation, which short mode
// ignores.
func (w *cluster) reportViolation(name string, late bool, format string, args ...any) {
	if late && w.cfg.Short {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, check.Result{Name: name, Verdict: check.Violated, Late: late, First: fmt.Sprintf(format, args...)})
}

// reportNote adds a measurement to the current drill's report.
func (w *cluster) reportNote(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notes = append(w.notes, fmt.Sprintf(format, args...))
}

func (w *cluster) proc(name string) (*process.Process, error) {
	p := w.procs[name]
	if p == nil {
		return nil, fmt.Errorf("unknown process %s", name)
	}
	return p, nil
}

func (w *cluster) kill(names ...string) error {
	for _, n := range names {
		p, err := w.proc(n)
		if err == nil {
			err = p.Kill()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// cells returns all cells in the order in which workspaces move through them, alternating between
// regions.
func (w *cluster) cells() (out []cell) {
	for i := range w.regions[0].cells() {
		for _, r := range w.regions {
			if i < len(r.cells()) {
				out = append(out, r.cells()[i])
			}
		}
	}
	return out
}

// servingNames returns the process names of all edges and all cells except the spare ones.
func (w *cluster) servingNames() (out []string) {
	for _, r := range w.regions {
		out = append(append(out, r.cell.names()...), string(r.edge.id))
	}
	return out
}

// start starts stopped processes concurrently, because some become ready only when the others are
// running.
func (w *cluster) start(ctx context.Context, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for i, n := range names {
		all.Go(func() {
			p, err := w.proc(n)
			if err == nil {
				err = p.Start(ctx)
			}
			errs[i] = err
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// killAndRestart kills processes and restarts them after the given delay.
func (w *cluster) killAndRestart(ctx context.Context, after time.Duration, names ...string) error {
	if err := w.kill(names...); err != nil {
		return err
	}
	if err := sleep.For(ctx, after); err != nil {
		return err
	}
	return w.start(ctx, names...)
}

// whileDown kills the named processes, waits, calls do and then restarts them.
func (w *cluster) whileDown(ctx context.Context, names []string, do func() error) error {
	if err := w.kill(names...); err != nil {
		return err
	}
	if err := sleep.For(ctx, w.scaled(9*time.Second)); err != nil {
		return err
	}
	err := do()
	return errors.Join(err, w.start(ctx, names...))
}

func (w *cluster) controlNames() (out []string) {
	for _, n := range w.control {
		out = append(out, n.id)
	}
	return out
}

func (w *cluster) etcdNames(region topology.RegionID) (out []string) {
	for _, r := range w.regions {
		for _, m := range r.etcd {
			if r.id == region {
				out = append(out, m.Name)
			}
		}
	}
	return out
}

// killAndWipe kills a process and deletes its data directory. It keeps a cell's append log, which only
// the checker reads.
func (w *cluster) killAndWipe(name string) error {
	if err := w.kill(name); err != nil {
		return err
	}
	entries, err := os.ReadDir(filepath.Join(w.Dir, name))
	for _, e := range entries {
		if path := filepath.Join(w.Dir, name, e.Name()); path != w.appendFile(name) {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

// adminURL returns the base URL of a process's admin listener.
func (w *cluster) adminURL(name string) string {
	for _, c := range w.cells() {
		for _, u := range c.processes {
			if u.name == name {
				return "http://" + u.admin
			}
		}
	}
	for _, r := range w.regions {
		if string(r.edge.id) == name {
			return "http://" + r.edge.admin
		}
	}
	for _, n := range w.control {
		if n.id == name {
			return "http://" + n.admin
		}
	}
	return ""
}

// call sends a request to a process's admin listener and returns the response body.
func (w *cluster) call(ctx context.Context, method, name, path string, body any) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	var in bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&in).Encode(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, w.adminURL(name)+path, &in)
	if err != nil {
		return nil, err
	}
	res, err := w.web.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // the body has been read
	out, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s on %s: %s: %s", method, path, name, res.Status, out)
	}
	return out, err
}

func (w *cluster) crashAndRestart(ctx context.Context, part string, after time.Duration) error {
	return w.restartPart(ctx, part, "crash", after)
}

func (w *cluster) stopAndRestart(ctx context.Context, part string, after time.Duration) error {
	return w.restartPart(ctx, part, "stop", after)
}

func (w *cluster) restartPart(ctx context.Context, part, action string, after time.Duration) error {
	if err := w.controlPart(ctx, part, action); err != nil {
		return err
	}
	if err := sleep.For(ctx, after); err != nil {
		return err
	}
	return w.controlPart(ctx, part, "start")
}

// cli runs a parley command with operator credentials and returns its standard output.
func (w *cluster) cli(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, w.cliBinary, args...) //nolint:gosec // the command comes from the drill configuration
	var edges []string
	for _, r := range w.regions {
		edges = append(edges, r.edge.url())
	}
	cmd.Env = append(os.Environ(),
		"PARLEY_CONTROL="+strings.Join(w.controlURLs(), ","), "PARLEY_TOKEN="+w.token,
		"PARLEY_CA="+w.CAFile(), "PARLEY_EDGE="+strings.Join(edges, ","))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("parley %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return out, nil
}

// leader returns the name of the control plane's Raft leader.
func (w *cluster) leader(ctx context.Context) (string, error) {
	out, err := w.cli(ctx, "raft", "list-peers", "-o", "json")
	if err != nil {
		return "", err
	}
	var list struct {
		Peers []struct {
			ID     string `json:"id"`
			Leader bool   `json:"leader"`
		} `json:"peers"`
	}
	if err := json.Unmarshal(out, &list); err != nil {
		return "", err
	}
	for _, p := range list.Peers {
		if p.Leader {
			return p.ID, nil
		}
	}
	return "", errors.New("the control plane has no leader")
}

// slowAttemptThreshold is the duration above which a failed CLI attempt is printed.
const slowAttemptThreshold = 5 * time.Second

// measureControlWrite performs a control plane write and records its latency, including retries,
// for comparison with the drill's budget.
func (w *cluster) measureControlWrite(ctx context.Context) error {
	began := time.Now()
	if err := w.retryCLI(ctx, "cell", "cordon", "us-1"); err != nil {
		return err
	}
	w.mu.Lock()
	w.apiLatency = max(w.apiLatency, time.Since(began))
	w.mu.Unlock()
	return w.retryCLI(ctx, "cell", "uncordon", "us-1")
}

// retryCLI retries a parley command until it succeeds or startTimeout has elapsed.
func (w *cluster) retryCLI(ctx context.Context, args ...string) error {
	began := time.Now()
	for {
		tried := time.Now()
		_, err := w.cli(ctx, args...)
		if err == nil || time.Since(began) > startTimeout {
			return err
		}
		if d := time.Since(tried); d > slowAttemptThreshold {
			fmt.Fprintf(w.cfg.Out, "\n  attempt failed after %s: %v ", d.Round(time.Millisecond), err)
		}
		if err := sleep.For(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
