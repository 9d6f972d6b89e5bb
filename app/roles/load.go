package roles

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/internal/topology"
	"parley/regions"
)

const (
	// loadInterval is how often a cell reports its load. Placement uses trends over minutes.
	loadInterval = 3 * time.Second
	// loadHeartbeatTicks is the number of intervals after which an unchanged load is reported
	// again. The control plane considers a cell unresponsive after 30 s without a report.
	loadHeartbeatTicks = 4
)

// workspacesPage is the page size for listing workspaces.
const workspacesPage = 1000

// reportLoad publishes this process's load to the region's registry until ctx is done.
func (w *cell) reportLoad(ctx context.Context, ready func()) error {
	ready()
	t := time.NewTicker(loadInterval)
	defer t.Stop()
	var last load
	at := time.Now()
	for beat := 0; ; beat++ {
		conns, posts, queries, deliveries := w.connections(), w.collectPosts(), w.searches.collect(), w.collectDeliveries()
		took := max(time.Since(at), time.Millisecond).Seconds()
		next := load{connections: conns}
		for _, n := range deliveries {
			next.deliveries += float64(n) / took
		}
		for _, n := range posts {
			next.posts += float64(n) / took
		}
		for _, n := range queries {
			next.searches += float64(n) / took
		}
		at = time.Now()
		if next != last || beat%loadHeartbeatTicks == 0 {
			last = next
			w.report(ctx, next, w.busiest(posts, queries, deliveries, took))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
	}
}

// load holds the fast-changing fields of a load report.
type load struct {
	posts, deliveries, searches float64 // per second
	connections                 int
}

func (w *cell) report(ctx context.Context, l load, top []regions.TopWorkspace) {
	r := regions.Load{Cell: w.ID, At: time.Now(), PostsPerS: l.posts, DeliveriesPerS: l.deliveries, SearchesPerS: l.searches, Connections: l.connections, Top: top}
	r.Store = w.storeID
	if len(w.Gateways) > 0 { // these totals are cell-wide, so not every process needs to count them
		r.Workspaces = w.countWorkspaces(ctx)
		r.BytesStored, r.Whole = w.sizes.sum()
	} else {
		r.Whole = true
	}
	w.publishLoad(r)
}

// publishLoad publishes a report under this process's name.
func (w *cell) publishLoad(r regions.Load) {
	if w.name() != string(w.ID) {
		r.Process = w.name()
	}
	if err := w.registry.ReportLoad(r); err != nil {
		w.log.Warn("failed to report load", "err", err)
	}
}

// maxTopWorkspaces is the number of busiest workspaces that each gateway reports.
const maxTopWorkspaces = 50

// collectPosts returns the number of changes that users made per workspace since the last call.
func (w *cell) collectPosts() map[topology.WorkspaceID]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	sum := map[topology.WorkspaceID]int{}
	for _, s := range w.localServers {
		for ws, n := range s.DrainChangeCounts() {
			sum[ws] += n
		}
	}
	return sum
}

// busiest returns the workspaces that put the most load on this process.
func (w *cell) busiest(posts, queries map[topology.WorkspaceID]int, deliveries map[topology.WorkspaceID]int64, seconds float64) []regions.TopWorkspace {
	sum := map[topology.WorkspaceID]regions.TopWorkspace{}
	for ws, n := range posts {
		sum[ws] = regions.TopWorkspace{Workspace: ws, PostsPerS: float64(n) / seconds}
	}
	for ws, n := range queries {
		t := sum[ws]
		t.Workspace, t.SearchesPerS = ws, float64(n)/seconds
		sum[ws] = t
	}
	for ws, n := range deliveries {
		t := sum[ws]
		t.Workspace, t.DeliveriesPerS = ws, float64(n)/seconds
		sum[ws] = t
	}
	for ws, n := range w.sizes.all() {
		t := sum[ws]
		t.Workspace, t.BytesStored = ws, n
		sum[ws] = t
	}
	w.mu.Lock()
	for _, g := range w.gateways {
		for ws, n := range g.Busiest(maxTopWorkspaces) {
			t := sum[ws]
			t.Workspace, t.Connections = ws, t.Connections+n
			sum[ws] = t
		}
	}
	w.mu.Unlock()
	return regions.Busiest(slices.Collect(maps.Values(sum)))
}

// connections returns the number of sessions on this process's gateways.
func (w *cell) connections() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.gateways {
		n += g.Connections()
	}
	return n
}

// collectDeliveries returns the number of events delivered per workspace since the last call.
func (w *cell) collectDeliveries() map[topology.WorkspaceID]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	sum := map[topology.WorkspaceID]int64{}
	for _, g := range w.gateways {
		for ws, n := range g.DrainDeliveryCounts() {
			sum[ws] += n
		}
	}
	return sum
}

func (w *cell) countWorkspaces(ctx context.Context) (n int) {
	rows, err := w.directory.Workspaces(ctx, "", workspacesPage)
	for err == nil && len(rows) > 0 {
		for _, row := range rows {
			if row.Open() {
				n++
			}
		}
		rows, err = w.directory.Workspaces(ctx, rows[len(rows)-1].ID, workspacesPage)
	}
	return n
}
