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
	"parley/internal/process"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// cluster is the cluster under drill: its processes, the relays between edges and
// cells, the wires between a cell and its engines, and what operators do to it.
type cluster struct {
	*layout
	cfg     Config
	procs   map[string]*process.Process
	relays  map[topology.GatewayID]*fault.Relay
	proxies map[string]*fault.Wire // by engine and node, as cassandra-1
	web     *http.Client

	mu            sync.Mutex
	cancelPosting context.CancelFunc // ends the talk of the drill under way
	swarm         *workload          // of the drill under way
	storm         *stormResult       // of the drill under way
	apiLatency    time.Duration      // the longest operator's write of the drill under way
	violations    []check.Result     // what the drill under way found wrong by itself, beside the checks of its history
}

const (
	drainTimeout = 15 * time.Second
	drainSpread  = 6 * time.Second
	startTimeout = 3 * time.Minute // three new nodes of Cassandra take a minute for their tables on a busy machine
	adminTimeout = 30 * time.Second
)

// scaled is a long time, shorter in the short form.
func (w *cluster) scaled(d time.Duration) time.Duration {
	if w.cfg.Short {
		return d / 3
	}
	return d
}

// rounds is how often something is done again, less often in the short form.
func (w *cluster) rounds(n int) int {
	if w.cfg.Short {
		return max(n/5, 1)
	}
	return n
}

// reportViolation notes a broken promise. What only came late, with late, is for the full form to judge.
func (w *cluster) reportViolation(name string, late bool, format string, args ...any) {
	if late && w.cfg.Short {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, check.Result{Name: name, Verdict: check.Violated, Late: late, First: fmt.Sprintf(format, args...)})
}

func (w *cluster) proc(name string) (*process.Process, error) {
	p := w.procs[name]
	if p == nil {
		return nil, fmt.Errorf("there is no process %s", name)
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

// cells are all cells, in the order in which workspaces go round them: from region to region.
func (w *cluster) cells() (out []cell) {
	for i := range w.regions[0].cells() {
		for _, r := range w.regions {
			out = append(out, r.cells()[i])
		}
	}
	return out
}

// servingNames are the processes of all edges, and of all cells but the spare ones.
func (w *cluster) servingNames() (out []string) {
	for _, r := range w.regions {
		out = append(append(out, r.cell.names()...), string(r.edge.id))
	}
	return out
}

// start starts processes that have ended, all at once: some are ready only when
// the others are there.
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

// killAndRestart kills processes, and starts them again after a while.
func (w *cluster) killAndRestart(ctx context.Context, after time.Duration, names ...string) error {
	if err := w.kill(names...); err != nil {
		return err
	}
	if err := sleep.For(ctx, after); err != nil {
		return err
	}
	return w.start(ctx, names...)
}

func (w *cluster) terminateAndRestart(ctx context.Context, name string) error {
	p, err := w.proc(name)
	if err != nil {
		return err
	}
	if err := p.Stop(); err != nil {
		return err
	}
	return w.start(ctx, name)
}

// whileDown has something done while processes are gone.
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

// killAndWipe kills a process and removes what it keeps.
func (w *cluster) killAndWipe(name string) error {
	if err := w.kill(name); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(w.Dir, name))
}

// adminURL is where a process takes orders.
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

// call asks a process's admin listener.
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
	defer func() { _ = res.Body.Close() }() // it was read
	out, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s of %s: %s: %s", method, path, name, res.Status, out)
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

// cli runs parley's command line as an operator would.
func (w *cluster) cli(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, w.cfg.Binary, args...) //nolint:gosec // drills say what to run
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

// leader is the name of the control node that leads.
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
	return "", errors.New("no control node leads")
}

// slowAttemptThreshold is when a failed try of an operator's command is worth a line.
const slowAttemptThreshold = 5 * time.Second

// measureControlWrite is an operator's write; how long it took until it was taken counts against the
// drill.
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

// retryCLI repeats an operator's command until it succeeds.
func (w *cluster) retryCLI(ctx context.Context, args ...string) error {
	began := time.Now()
	for {
		tried := time.Now()
		_, err := w.cli(ctx, args...)
		if err == nil || time.Since(began) > startTimeout {
			return err
		}
		if d := time.Since(tried); d > slowAttemptThreshold {
			fmt.Fprintf(w.cfg.Out, "\n  a try of %s failed: %v ", d.Round(time.Millisecond), err)
		}
		if err := sleep.For(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
