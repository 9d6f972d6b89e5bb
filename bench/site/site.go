// Package site runs a multi-process deployment for benchmarks: cells on external database servers
// or embedded stores, an edge, etcd and a control node.
package site

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/app/engineset"
	"parley/app/roles"
	"parley/bench/backlog"
	"parley/bench/cluster"
	"parley/cell/search/elastic"
	"parley/internal/problem"
	"parley/internal/process"
	"parley/internal/topology"
)

// Config configures a Site.
type Config struct {
	Binary  string          // path of the parley binary
	Etcd    string          // path of the etcd binary
	Dir     string          // for data, configs and logs; it must be empty
	Engines []engineset.Set // one for each cell
	// Embedded is the number of cells with embedded stores, used if Engines is empty. The last cell
	// runs under SCHED_IDLE so that, as on a separate machine, it takes no CPU from the others.
	Embedded int
	// Unsearched disables search indexing in all cells.
	Unsearched bool
}

// Site is a running deployment.
type Site struct {
	*layout

	cfg   Config
	procs []*process.Process // in start order
	// Took is the time from starting the engines with empty directories until all processes were
	// ready.
	Took time.Duration
}

// Timeouts of site operations.
const (
	startTimeout      = 2 * time.Minute
	drainTimeout      = 5 * time.Second
	engineStopTimeout = 2 * time.Minute
	callTimeout       = 10 * time.Second
	cliTimeout        = time.Minute
	seedTimeout       = 10 * time.Minute
	moveTimeout       = 10 * time.Minute
)

// Workspace returns the slug of the workspace pinned to the cell with the given index.
func Workspace(cell int) string { return fmt.Sprintf("bench-%d", cell+1) }

// Start wipes and starts the engines, starts all Parley processes and creates a workspace in each
// cell.
func Start(ctx context.Context, cfg Config) (s *Site, err error) {
	s = &Site{cfg: cfg}
	if s.layout, err = newLayout(ctx, cfg.Dir, len(cfg.Engines)+cfg.Embedded); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Stop())
		}
	}()
	for _, e := range cfg.Engines {
		if err := e.Wipe(ctx); err != nil {
			return s, err
		}
	}
	began := time.Now()
	if err := runConcurrently(
		func() error { return s.startEngines(ctx) },
		func() error { return s.startControl(ctx) },
	); err != nil {
		return s, err
	}
	if err := s.startServing(ctx); err != nil {
		return s, err
	}
	s.Took = time.Since(began)
	for i, c := range s.cells {
		if _, err := s.CLI(ctx, cliTimeout, "workspace", "create", "--slug", Workspace(i), "--region", string(region), "--pin", string(c.id)); err != nil {
			return s, err
		}
	}
	return s, nil
}

// runConcurrently runs the functions concurrently and joins their errors.
func runConcurrently(do ...func() error) error {
	errs := make([]error, len(do))
	var all sync.WaitGroup
	for i, f := range do {
		all.Go(func() { errs[i] = f() })
	}
	all.Wait()
	return errors.Join(errs...)
}

func (s *Site) startEngines(ctx context.Context) error {
	var ups []func() error
	for _, e := range s.cfg.Engines {
		ups = append(ups, func() error {
			if err := e.Up(ctx); err != nil || !s.cfg.Unsearched {
				return err
			}
			return e.Down(ctx, "elasticsearch") // unused, and would compete for CPU
		})
	}
	return runConcurrently(ups...)
}

// startControl starts etcd and the control plane, and registers the region and its cells.
func (s *Site) startControl(ctx context.Context) error {
	args, err := s.etcdArgs()
	if err != nil {
		return err
	}
	if err := s.start(ctx, s.etcd.Name, s.cfg.Etcd, args, process.Port(s.etcd.Client)); err != nil {
		return err
	}
	file, err := s.controlConfig()
	if err != nil {
		return err
	}
	if err := s.startRole(ctx, "control", control, file, s.controlAdmin); err != nil {
		return err
	}
	if _, err := s.CLI(ctx, cliTimeout, "region", "create", string(region), "--etcd", s.etcd.Client); err != nil {
		return err
	}
	for _, c := range s.cells {
		if _, err := s.CLI(ctx, cliTimeout, "cell", "create", string(c.id), "--region", string(region)); err != nil {
			return err
		}
	}
	return nil
}

// startServing starts the cells concurrently, and then the edge.
func (s *Site) startServing(ctx context.Context) error {
	for i, c := range s.cells {
		stores, err := s.storesOf(ctx, i)
		if err != nil {
			return err
		}
		if s.cfg.Unsearched {
			stores.Elasticsearch = elastic.Config{}
		}
		if c.file, err = s.cellConfig(c, stores, s.cfg.workers()); err != nil {
			return err
		}
	}
	var cells []func() error
	for i, c := range s.cells {
		path, args := s.cfg.Binary, []string{"cell", "--config", c.file}
		if i == s.cfg.Embedded-1 {
			path, args = "chrt", append([]string{"--idle", "0", path}, args...)
		}
		p := s.newProcess(string(c.id), path, args, process.URL("http://"+c.admin+"/readyz"))
		s.procs = append(s.procs, p)
		cells = append(cells, func() error { return launch(ctx, p) })
	}
	if err := runConcurrently(cells...); err != nil {
		return err
	}
	file, err := s.edgeConfig()
	if err != nil {
		return err
	}
	return s.startRole(ctx, "edge", edgeID, file, s.edgeAdmin)
}

// storesOf returns a cell's engine configuration, which is empty for embedded stores.
func (s *Site) storesOf(ctx context.Context, cell int) (roles.Engines, error) {
	if len(s.cfg.Engines) == 0 {
		return roles.Engines{}, nil
	}
	return s.cfg.Engines[cell].Stores(ctx, s.Dir)
}

func (s *Site) startRole(ctx context.Context, role, name, file, admin string) error {
	return s.start(ctx, name, s.cfg.Binary, []string{role, "--config", file}, process.URL("http://"+admin+"/readyz"))
}

func (s *Site) start(ctx context.Context, name, path string, args []string, ready func(context.Context) error) error {
	p := s.newProcess(name, path, args, ready)
	s.procs = append(s.procs, p)
	return launch(ctx, p)
}

// newProcess configures a child process without starting it.
func (s *Site) newProcess(name, path string, args []string, ready func(context.Context) error) *process.Process {
	return process.New(process.Config{Name: name, Binary: path, Args: args, Ready: ready, LogFile: filepath.Join(s.Dir, name+".log")})
}

func launch(ctx context.Context, p *process.Process) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return p.Start(ctx)
}

func get(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	res, err := (&http.Client{}).Do(req)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	_, err = b.ReadFrom(res.Body)
	if err = errors.Join(err, res.Body.Close()); err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, res.Status)
	}
	return b.Bytes(), err
}

// Stop stops the processes in reverse start order, and then the engines.
func (s *Site) Stop() error {
	var errs error
	for _, p := range slices.Backward(s.procs) {
		errs = errors.Join(errs, p.Stop())
	}
	ctx, cancel := context.WithTimeout(context.Background(), engineStopTimeout)
	defer cancel()
	var downs []func() error
	for _, e := range s.cfg.Engines {
		downs = append(downs, func() error { return e.Down(ctx) })
	}
	return errors.Join(errs, runConcurrently(downs...))
}

// Edge returns the edge's host:port.
func (s *Site) Edge() string { return s.edge }

// CellConfig returns the path of a cell's config file.
func (s *Site) CellConfig(cell int) string { return s.cells[cell].file }

// Environ returns the environment variables that point the parley CLI at the site.
func (s *Site) Environ() []string {
	return []string{
		"PARLEY_CONTROL=https://" + s.api, "PARLEY_TOKEN=" + s.token, "PARLEY_CA=" + s.CAFile(), "PARLEY_EDGE=http://" + s.edge,
	}
}

// CLI runs a parley command with operator credentials and returns its standard output.
func (s *Site) CLI(ctx context.Context, timeout time.Duration, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.cfg.Binary, args...) //nolint:gosec // the operator chooses the binary
	cmd.Env = append(os.Environ(), s.Environ()...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return out, problem.Wrap(err, problem.Unavailable, "parley %s: %v: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return out, nil
}

// Seed creates users and channels in a workspace.
func (s *Site) Seed(ctx context.Context, slug string, seed cluster.Seed) (p cluster.People, err error) {
	out, err := s.CLI(ctx, seedTimeout, append([]string{"seed", "--workspace", slug, "-o", "json"}, seed.Args()...)...)
	if err == nil {
		err = json.Unmarshal(out, &p)
	}
	return p, err
}

// Free creates a workspace that is not pinned to a cell.
func (s *Site) Free(ctx context.Context, slug string) error {
	_, err := s.CLI(ctx, cliTimeout, "workspace", "create", "--slug", slug, "--region", string(region))
	return err
}

// FreeInFirst creates unpinned workspaces in the first cell by temporarily cordoning the others.
func (s *Site) FreeInFirst(ctx context.Context, slugs ...string) error {
	others := func(how string) (err error) {
		for _, c := range s.cells[1:] {
			_, one := s.CLI(ctx, cliTimeout, "cell", how, string(c.id))
			err = errors.Join(err, one)
		}
		return err
	}
	if err := others("cordon"); err != nil {
		return err
	}
	for _, slug := range slugs {
		if err := s.Free(ctx, slug); err != nil {
			return err
		}
	}
	return others("uncordon")
}

// CopyAhead pre-copies a workspace to the other of two cells and returns the move number. The move
// waits for Switch before cutting over.
func (s *Site) CopyAhead(ctx context.Context, slug string) (number string, err error) {
	out, err := s.CLI(ctx, cliTimeout, "workspace", "show", slug, "-o", "json")
	if err != nil {
		return "", err
	}
	var current struct {
		Cell topology.CellID `json:"cell"`
	}
	if err := json.Unmarshal(out, &current); err != nil {
		return "", err
	}
	to := s.cells[0].id
	if current.Cell == to {
		to = s.cells[1].id
	}
	copied, err := s.preCopy(ctx, slug, to)
	return copied.Number, err
}

// Switch cuts over a pre-copied workspace and waits for completion.
func (s *Site) Switch(ctx context.Context, number string) error {
	_, err := s.CLI(ctx, moveTimeout, "migration", "switch", number)
	return err
}

// MoveToLast moves a workspace to the last cell.
func (s *Site) MoveToLast(ctx context.Context, slug string) error {
	return s.moveTo(ctx, slug, s.cells[len(s.cells)-1].id)
}

func (s *Site) moveTo(ctx context.Context, slug string, to topology.CellID) error {
	_, err := s.CLI(ctx, moveTimeout, "workspace", "move", slug, "--to", string(to))
	return err
}

// Copy pre-copies a workspace to the cell with index to and then cancels the move, which deletes
// the copy. It returns the number of changes copied and the duration of the copy.
func (s *Site) Copy(ctx context.Context, slug string, to int) (changes int64, took time.Duration, err error) {
	began := time.Now()
	copied, err := s.preCopy(ctx, slug, s.cells[to].id)
	took = time.Since(began)
	if err != nil {
		return 0, 0, err
	}
	_, err = s.CLI(ctx, moveTimeout, "migration", "cancel", copied.Number)
	return copied.Changes, took, err
}

// pendingMove is a pre-copied move that is waiting for cutover.
type pendingMove struct {
	Number  string `json:"number"`
	Changes int64  `json:"changes,string"`
}

// preCopy copies a workspace to a cell without cutting over, and waits for the copy to finish.
func (s *Site) preCopy(ctx context.Context, slug string, to topology.CellID) (c pendingMove, err error) {
	out, err := s.CLI(ctx, moveTimeout, "workspace", "move", slug, "--to", string(to), "--ahead", "1h", "-o", "json")
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal(out, &c)
}

// Import imports a Slack export into a workspace.
func (s *Site) Import(ctx context.Context, slug, file string) error {
	_, err := s.CLI(ctx, seedTimeout, "import", "slack", file, "--workspace", slug)
	return err
}

// Alive returns an error if any of the site's processes has exited.
func (s *Site) Alive() error {
	for _, p := range s.procs {
		if err := p.Alive(); err != nil {
			return err
		}
	}
	return nil
}

// CPU returns the total CPU time of the site's processes, excluding the engines.
func (s *Site) CPU() (sum time.Duration, err error) {
	for _, p := range s.procs {
		d, err := p.CPU()
		if err != nil {
			return 0, err
		}
		sum += d
	}
	return sum, nil
}

// Memory returns the resident memory, in bytes, of Parley's processes and of the engines. Pages
// shared by Postgres processes are counted once per process.
func (s *Site) Memory(ctx context.Context) (parley, engines int64, err error) {
	for _, p := range s.procs {
		n, err := p.RSS()
		if err != nil {
			return 0, 0, err
		}
		parley += n
	}
	for _, e := range s.cfg.Engines {
		nodes, err := e.Nodes(ctx)
		if err != nil {
			return 0, 0, err
		}
		for _, n := range nodes {
			engines += n.KiB << 10
		}
	}
	return parley, engines, nil
}

// workers returns the worker groups that each cell runs.
func (c Config) workers() []string {
	return slices.DeleteFunc(roles.DefaultCell().Workers, func(name string) bool { return c.Unsearched && name == "search" })
}

// expectedLagSeries returns the number of lag metrics per cell: two per channel server and one per
// worker. A worker omits its series while its lag is unknown.
func (s *Site) expectedLagSeries() int { return 2*partsPerCell + len(s.cfg.workers()) }

// Behind returns the number of changes and events awaiting background processing in a cell.
func (s *Site) Behind(ctx context.Context, cell int) (float64, error) {
	b, err := get(ctx, "http://"+s.cells[cell].admin+"/metrics")
	if err != nil {
		return 0, err
	}
	w, err := backlog.Read(string(b))
	if all := s.expectedLagSeries(); err == nil && w.Told < all {
		err = fmt.Errorf("incomplete metrics: cell %s reports %d of %d lag series", s.cells[cell].id, w.Told, all)
	}
	return w.All, err
}

// Settle waits until no cell has a backlog.
func (s *Site) Settle(ctx context.Context, progress func(behind float64)) error {
	return backlog.Settle(ctx, 0, func(ctx context.Context) (sum float64, errs error) {
		for i := range s.cells {
			n, err := s.Behind(ctx, i)
			sum += n
			errs = errors.Join(errs, err)
		}
		return sum, errs
	}, progress)
}
