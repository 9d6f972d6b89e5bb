// Package probe measures the availability of each cell from the outside, continuously. It keeps a canary
// workspace in every cell, and checks the history of its users in rounds.
package probe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus"

	"parley/chaos/canary"
	"parley/chaos/history"
	"parley/chaos/inject"
	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// Config configures a Probe.
type Config struct {
	canary.Cluster

	// Name starts the slugs of the canaries. A probe removes the canaries that others with its name have abandoned.
	Name    string
	Cells   []string // empty = all
	Standby string   // the canaries' standby policy
	Round   time.Duration
	Dir     string // for histories; those with a violation are kept
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Probe measures availability. Create it with New and call Run once.
type Probe struct {
	Config

	metrics *metrics
	cells   map[string]*cell
	own     map[string]bool     // the slugs of the canaries that this process has created
	others  map[string]*foreign // the other canaries with this probe's name, by workspace ID
	work    sync.WaitGroup
	kept    atomic.Int64 // violations whose histories are on disk
}

// cell is the measurement of one cell.
type cell struct {
	clock  *clock
	stop   context.CancelFunc // of the clock
	worker *worker            // nil until the cell has a canary
}

const (
	// canaryLifetime bounds the data that a canary stores. Its tokens outlast a long control plane outage.
	canaryLifetime = 24 * time.Hour
	tokenTTL       = 30 * 24 * time.Hour
	requestTimeout = 30 * time.Second
	maxReconcile   = 30 * time.Second // the longest time between two looks at the cluster
)

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,19}$`)

// New validates cfg and registers the metrics.
func New(cfg Config) (*Probe, error) {
	switch {
	case !namePattern.MatchString(cfg.Name):
		return nil, problem.Field("--name", "must consist of 1 to 20 lowercase letters, digits and hyphens")
	case cfg.Round < 5*time.Second || cfg.Round > 10*time.Minute:
		return nil, problem.Field("--round", "must be between 5s and 10m")
	case cfg.Standby != scenario.NoStandby && cfg.Standby != "auto":
		return nil, problem.Field("--standby", "must be none or auto")
	}
	return &Probe{Config: cfg, metrics: newMetrics(cfg.Metrics), cells: map[string]*cell{}, own: map[string]bool{}}, nil
}

// Run measures until ctx is done, and then removes its canaries. After its first look at the cluster, it
// continues through any outage.
func (p *Probe) Run(ctx context.Context, ready func()) error {
	if err := p.checkCells(ctx); err != nil {
		return err
	}
	for ready(); ctx.Err() == nil; _ = sleep.For(ctx, min(p.Round, maxReconcile)) {
		switch err := p.reconcile(ctx); {
		case err == nil || ctx.Err() != nil:
		case !canary.Recoverable(err) && len(p.cells) == 0: // such as a token without the scopes
			return err
		default:
			p.metrics.setupErrors.Inc()
			p.Log.Warn("failed to update the canaries; the existing ones continue", "err", err)
		}
	}
	p.work.Wait()
	clear(p.cells)
	if _, err := p.removeUnused(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("some canaries remain, and the next probe named %s removes them: %w", p.Name, err)
	}
	return nil
}

func (p *Probe) checkCells(ctx context.Context) error {
	all, err := operator.Cells(ctx, p.API)
	for _, name := range p.Cells {
		if err == nil && !slices.ContainsFunc(all, func(c *controlv1.Cell) bool { return c.GetId() == name }) {
			return problem.New(problem.NotFound, "--cell: there is no cell %q", name)
		}
	}
	return err
}

// reconcile gives each cell a canary that is in it and is not too old, and removes those that no probe uses.
func (p *Probe) reconcile(ctx context.Context) error {
	inv, err := inject.Survey(ctx, p.API)
	if err != nil {
		return err
	}
	all, err := operator.Cells(ctx, p.API)
	if err != nil {
		return err
	}
	var errs []error
	wanted := map[string]bool{}
	for _, c := range all {
		if len(p.Cells) == 0 || slices.Contains(p.Cells, c.GetId()) {
			wanted[c.GetId()], err = p.reconcileCell(ctx, c, inv)
			errs = append(errs, err)
		}
	}
	for name, c := range p.cells {
		if !wanted[name] {
			c.stop()
			c.worker.retire()
			delete(p.cells, name)
			p.Log.Info("stopped measuring a cell that is empty, cordoned or removed", "cell", name)
		}
	}
	others, err := p.removeUnused(ctx)
	if err == nil {
		err = p.removeAbandoned(ctx, others, p.edgeURLs("", inv))
	}
	return errors.Join(append(errs, err)...)
}

// reconcileCell reports whether the cell is to be measured.
func (p *Probe) reconcileCell(ctx context.Context, record *controlv1.Cell, inv inject.Inventory) (bool, error) {
	name, healthy := record.GetId(), inv.Healthy(inject.Node{Role: scenario.RoleCell, Name: record.GetId()})
	var current *worker
	if c := p.cells[name]; c != nil {
		current = c.worker
	}
	inPlace, err := p.inCell(ctx, current, name)
	switch {
	case err != nil:
		return true, err
	case record.GetState() != "active": // it accepts no new canary, and must be able to become empty
		return inPlace && record.GetWorkspaces() > 1, nil
	case inPlace && time.Since(current.created) < canaryLifetime && !current.failed.Load() && p.hasEdge(current, inv):
		return true, nil
	case !healthy && (current != nil || record.GetWorkspaces() > 0):
		p.measure(ctx, name) // without a canary, the cell counts as unavailable
		return true, nil
	case !healthy:
		return false, nil
	}
	w, err := p.createCanary(ctx, record, inv)
	if err != nil {
		if canary.Recoverable(err) && operator.KindOf(err) != problem.Conflict && record.GetWorkspaces() > 0 { // not merely full
			p.measure(ctx, name)
		}
		return p.cells[name] != nil, err
	}
	c := p.measure(ctx, name)
	c.worker = p.startWorker(ctx, w, name, c.clock)
	current.retire()
	return true, nil
}

func (p *Probe) inCell(ctx context.Context, w *worker, cell string) (bool, error) {
	if w == nil {
		return false, nil
	}
	found, err := canary.Get(ctx, p.API, w.canary.ID)
	if connect.CodeOf(err) == connect.CodeNotFound {
		return false, nil
	}
	return found.GetCell() == cell && found.GetState() == "active", err
}

// hasEdge is false once all edges that a canary's users know have been replaced by others.
func (p *Probe) hasEdge(w *worker, inv inject.Inventory) bool {
	edges := inv.Matching(scenario.Selector{Role: scenario.RoleEdge})
	return len(p.Edges) > 0 || len(edges) == 0 || slices.ContainsFunc(edges, func(n inject.Node) bool { return slices.Contains(w.canary.People[0].Edges, n.URL) })
}

// measure starts a cell's clock, unless it runs.
func (p *Probe) measure(ctx context.Context, name string) *cell {
	if p.cells[name] == nil {
		ctx, stop := context.WithCancel(ctx)
		c := &cell{clock: newClock(name, p.metrics, p.Log), stop: stop}
		p.cells[name] = c
		p.work.Go(func() { c.clock.run(ctx) })
	}
	return p.cells[name]
}

// displayName marks the workspaces that this probe may delete.
func (p *Probe) displayName() string { return canary.ProbeName + p.Name }

// edgeURLs returns the edges for a canary, starting with those of its region.
func (p *Probe) edgeURLs(home string, inv inject.Inventory) []string {
	edges := slices.Clone(p.Edges)
	for _, region := range []string{home, ""} {
		for _, n := range inv.Matching(scenario.Selector{Role: scenario.RoleEdge, Region: region}) {
			if len(p.Edges) == 0 && n.URL != "" && !slices.Contains(edges, n.URL) {
				edges = append(edges, n.URL)
			}
		}
	}
	return edges
}

func (p *Probe) createCanary(ctx context.Context, c *controlv1.Cell, inv inject.Inventory) (*canary.Workspace, error) {
	edges := p.edgeURLs(c.GetRegion(), inv)
	if len(edges) == 0 {
		return nil, errors.New("no edge has registered a URL; set --edge")
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	slug := p.Name + "-" + strings.ToLower(rand.Text()[:8])
	p.own[slug] = true
	return canary.Create(ctx, p.Cluster, canary.Spec{
		Slug: slug, Name: p.displayName(),
		Cell: c.GetId(), Region: c.GetRegion(), Standby: p.Standby,
		Users: teams * teamSize, Channels: teams, Members: teamSize, Role: history.RoleSwarm, Edges: edges, TokenTTL: tokenTTL,
	})
}
