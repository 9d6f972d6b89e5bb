// Package site runs a multi-process deployment for benchmarks: cells on external database servers
// or embedded stores, an edge, etcd and a control node.
package site

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"parley/app/engineset"
	"parley/app/roles"
	"parley/bench/backlog"
	"parley/bench/cluster"
	"parley/cell/search/elastic"
	"parley/internal/problem"
	"parley/internal/testcluster"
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
	testcluster.Workdir
	// Place is the embedded working directory.
	//
	// Deprecated: use the site's own fields and methods.
	Place testcluster.Workdir

	cfg     Config
	cluster *testcluster.Cluster
	cells   []*testcluster.Node
	edge    *testcluster.Node
	// Took is the time from starting the engines with empty directories until all processes were
	// ready.
	Took time.Duration
	// CellStarts has the duration of each start of the cells.
	CellStarts []time.Duration
}

const (
	region = "eu"
	// partsPerCell is the number of gateways, and of channel servers, in a cell.
	partsPerCell = 2
)

// Timeouts of site operations.
const (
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
	if s, err = define(cfg); err != nil {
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
		func() error { return s.cluster.BootControlPlane(ctx) },
	); err != nil {
		return s, err
	}
	if err := s.startServing(ctx); err != nil {
		return s, err
	}
	s.Took = time.Since(began)
	for i, c := range s.cells {
		if _, err := s.CLI(ctx, cliTimeout, "workspace", "create", "--slug", Workspace(i), "--region", region, "--pin", c.Name); err != nil {
			return s, err
		}
	}
	return s, nil
}

// define adds the site's processes to a cluster without starting them.
func define(cfg Config) (*Site, error) {
	c, err := testcluster.New(testcluster.Config{Binary: cfg.Binary, Etcd: []string{cfg.Etcd}, Dir: cfg.Dir, Drain: drainTimeout})
	if err != nil {
		return nil, err
	}
	c.AddEtcdCluster(region, 1, testcluster.EmbeddedEtcdSettings())
	c.AddControlPlane(1)
	s := &Site{Workdir: c.Workdir, Place: c.Workdir, cfg: cfg, cluster: c, edge: c.AddEdge(region, "eu-edge-1", 0)}
	for i := range len(cfg.Engines) + cfg.Embedded {
		name := fmt.Sprintf("%s-%d", region, i+1)
		cell := c.AddCellProcess(region, name, name, partsPerCell)
		if cell.Config["workers"] = cfg.workers(); i == cfg.Embedded-1 {
			cell.Command = append([]string{"chrt", "--idle", "0"}, cell.Command...)
		}
		s.cells = append(s.cells, cell)
	}
	return s, c.Err()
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

// startServing starts the cells concurrently, and then the edge.
func (s *Site) startServing(ctx context.Context) error {
	for i, e := range s.cfg.Engines {
		stores, err := e.Stores(ctx, s.Dir)
		if err != nil {
			return err
		}
		if s.cfg.Unsearched {
			stores.Elasticsearch = elastic.Config{}
		}
		s.cells[i].Config["stores"] = stores
	}
	if err := s.startCells(ctx); err != nil {
		return err
	}
	return s.edge.Start(ctx)
}

func (s *Site) startCells(ctx context.Context) error {
	began := time.Now()
	err := testcluster.Start(ctx, s.cells...)
	s.CellStarts = append(s.CellStarts, time.Since(began))
	return err
}

// RestartCells stops the cells and starts them again.
func (s *Site) RestartCells(ctx context.Context) error {
	for _, c := range s.cells {
		if err := c.Stop(); err != nil {
			return err
		}
	}
	return s.startCells(ctx)
}

// Stop stops the processes in reverse start order, and then the engines.
func (s *Site) Stop() error {
	errs := s.cluster.Stop()
	ctx, cancel := context.WithTimeout(context.Background(), engineStopTimeout)
	defer cancel()
	var downs []func() error
	for _, e := range s.cfg.Engines {
		downs = append(downs, func() error { return e.Down(ctx) })
	}
	return errors.Join(errs, runConcurrently(downs...))
}

// Edge returns the edge's host:port.
func (s *Site) Edge() string { return s.edge.Addr(testcluster.EdgePort) }

// CellConfig returns the path of a cell's config file.
func (s *Site) CellConfig(cell int) string { return s.ConfigFile(s.cells[cell].Name) }

// Environ returns the environment variables that point the parley CLI at the site.
func (s *Site) Environ() []string { return s.cluster.CLI().Env }

// CLI runs a parley command with operator credentials and returns its standard output.
func (s *Site) CLI(ctx context.Context, timeout time.Duration, args ...string) ([]byte, error) {
	out, err := s.cluster.CLI().WithTimeout(timeout).Output(ctx, args...)
	if err != nil {
		return out, problem.Wrap(err, problem.Unavailable, "%v", err)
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
	_, err := s.CLI(ctx, cliTimeout, "workspace", "create", "--slug", slug, "--region", region)
	return err
}

// FreeInFirst creates unpinned workspaces in the first cell by temporarily cordoning the others.
func (s *Site) FreeInFirst(ctx context.Context, slugs ...string) error {
	others := func(how string) (err error) {
		for _, c := range s.cells[1:] {
			_, one := s.CLI(ctx, cliTimeout, "cell", how, c.Name)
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
		Cell string `json:"cell"`
	}
	if err := json.Unmarshal(out, &current); err != nil {
		return "", err
	}
	to := s.cells[0].Name
	if current.Cell == to {
		to = s.cells[1].Name
	}
	copied, err := s.preCopy(ctx, slug, to)
	return copied.Number, err
}

// Switch cuts over a pre-copied workspace and waits for completion.
func (s *Site) Switch(ctx context.Context, number string) error {
	_, err := s.CLI(ctx, moveTimeout, "migration", "switch", number)
	return err
}

// Fenced returns the time from the start of a move's write pause to its commit.
func (s *Site) Fenced(ctx context.Context, number string) (time.Duration, error) {
	var m struct {
		Switched int64 `json:"switched_us,string"`
		Decided  int64 `json:"decided_us,string"`
	}
	err := s.cluster.CLI().WithTimeout(cliTimeout).JSON(ctx, &m, "migration", "show", number)
	return time.Duration(m.Decided-m.Switched) * time.Microsecond, err
}

// MoveToLast moves a workspace to the last cell.
func (s *Site) MoveToLast(ctx context.Context, slug string) error {
	_, err := s.CLI(ctx, moveTimeout, "workspace", "move", slug, "--to", s.cells[len(s.cells)-1].Name)
	return err
}

// Copy pre-copies a workspace to the cell with index to and then cancels the move, which deletes
// the copy. It returns the number of changes copied and the duration of the copy.
func (s *Site) Copy(ctx context.Context, slug string, to int) (changes int64, took time.Duration, err error) {
	began := time.Now()
	copied, err := s.preCopy(ctx, slug, s.cells[to].Name)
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
func (s *Site) preCopy(ctx context.Context, slug, to string) (c pendingMove, err error) {
	out, err := s.CLI(ctx, moveTimeout, "workspace", "move", slug, "--to", to, "--ahead", "1h", "-o", "json")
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
	for _, p := range s.cluster.Nodes() {
		if err := p.Alive(); err != nil {
			return err
		}
	}
	return nil
}

// CPU returns the total CPU time of the site's processes, excluding the engines.
func (s *Site) CPU() (sum time.Duration, err error) {
	for _, p := range s.cluster.Nodes() {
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
	for _, p := range s.cluster.Nodes() {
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
	page, err := s.metrics(ctx, cell)
	if err != nil {
		return 0, err
	}
	w, err := backlog.Read(page)
	if all := s.expectedLagSeries(); err == nil && w.Told < all {
		err = fmt.Errorf("incomplete metrics: cell %s reports %d of %d lag series", s.cells[cell].Name, w.Told, all)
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
