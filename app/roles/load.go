package roles

import (
	"context"
	"maps"
	"slices"
	"time"

	"parley/cell/directory"
	"parley/internal/admission"
	"parley/internal/topology"
	"parley/internal/version"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

const (
	// loadInterval is how often a cell reports its load.
	loadInterval = 3 * time.Second
	// loadHeartbeatTicks is the number of intervals after which an unchanged load is reported
	// again. The control plane considers a cell unresponsive after 30 s without a report.
	loadHeartbeatTicks = 4
)

// reportLoad publishes this process's load to the region's registry until ctx is done.
func (w *cell) reportLoad(ctx context.Context, ready func()) error {
	ready()
	if err := w.writeBackupMarker(); err != nil {
		w.log.Warn("failed to record that continuous backup is on, so parley status may not notice if it is turned off", "err", err)
	}
	t := time.NewTicker(loadInterval)
	defer t.Stop()
	var last load
	at := time.Now()
	for beat := 0; ; beat++ {
		conns, posts, queries, deliveries := w.connections(), w.collectPosts(), w.searches.collect(), w.collectDeliveries()
		took := max(time.Since(at), time.Millisecond).Seconds()
		at = time.Now()
		next, usage := load{connections: conns, damage: w.damage.get()}, w.collectUsage(took)
		for _, t := range usage {
			next.usage, next.bytes = next.usage.Plus(t.Usage), next.bytes+t.BytesPerS
		}
		for _, n := range deliveries {
			next.deliveries += float64(n) / took
		}
		for _, n := range posts {
			next.posts += float64(n) / took
		}
		for _, n := range queries {
			next.searches += float64(n) / took
		}
		next.locked, next.fileStoreRefusal = len(w.lockedWorkspaces(ctx)), w.blobOwners.fileStoreRefusal()
		next.replaced = len(w.replacedCopies(ctx))
		if next != last || beat%loadHeartbeatTicks == 0 {
			last = next
			w.report(ctx, next, at, took, w.busiest(usage, posts, queries, deliveries, took))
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
	posts, deliveries, searches, bytes float64 // per second
	usage                              regions.Usage
	connections, locked, replaced      int
	damage, fileStoreRefusal           string
}

// report publishes the load of the period that lasted the given seconds and ended at the given time.
func (w *cell) report(ctx context.Context, l load, at time.Time, seconds float64, top []regions.TopWorkspace) {
	r := regions.Load{
		Cell: w.ID, At: at, PeriodS: seconds, PostsPerS: l.posts, DeliveriesPerS: l.deliveries, SearchesPerS: l.searches, BytesPerS: l.bytes,
		Connections: l.connections, Usage: l.usage, Top: top, Store: w.storeID, UnhealthyEngines: w.unhealthyEngines(),
	}
	r.Embedded, r.Version = !w.hasExternalStores(), version.Number
	r.EngineErrors, r.FailingJobs = w.engineErrors(), failingJobs(w.jobs.States(), at)
	if len(w.Gateways) > 0 { // these totals are cell-wide, so not every process needs to count them
		r.Workspaces = w.countWorkspaces(ctx)
		r.BytesStored, r.Whole = w.sizes.sum()
		r.Cores = w.cores
		r.Protections, r.BackupMarker = w.protections(), w.staleBackupMarker()
		r.FileStoreRefusal = l.fileStoreRefusal
		r.Offboarding = w.offboardingFindings(ctx)
	} else {
		r.Whole = true
	}
	if l.locked > 0 {
		r.Locked = w.lockedWorkspaces(ctx)
	}
	if l.replaced > 0 {
		r.Replaced = w.replacedCopies(ctx)
	}
	w.publishLoad(r)
}

func (w *cell) replacedCopies(ctx context.Context) []cellapi.ReplacedCopy {
	copies, _ := directory.ReplacedCopies(ctx, w.directory, "") // the directory reports its own outage
	return copies
}

// publishLoad publishes a report under this process's name.
func (w *cell) publishLoad(r regions.Load) {
	w.addDiskState(&r)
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

// collectUsage returns what admission control has measured per workspace since the last call, which was
// the given seconds ago. It also adds that to the metrics.
func (w *cell) collectUsage(seconds float64) map[topology.WorkspaceID]regions.TopWorkspace {
	out := map[topology.WorkspaceID]regions.TopWorkspace{}
	if w.admission == nil {
		return out
	}
	usage := w.admission.TakeUsage()
	w.usageMetrics.record(usage)
	for ws, u := range usage {
		cost := func(c admission.Class) float64 { return u.Cost[c].Seconds() / seconds }
		out[ws] = regions.TopWorkspace{Workspace: ws, BytesPerS: float64(u.Bytes) / seconds, Usage: regions.Usage{
			RequestsPerS: float64(u.Requests) / seconds, ShedPerS: float64(u.Refused-u.Limited) / seconds, LimitedPerS: float64(u.Limited) / seconds,
			Cost: regions.Cost{
				Post: cost(admission.Post), Read: cost(admission.Read), SignIn: cost(admission.SignIn), Search: cost(admission.Search), Bulk: cost(admission.Bulk),
			},
			Throttled: min(1, u.Throttled.Seconds()/seconds),
		}}
	}
	return out
}

// busiest adds the other measures of load to sum, and returns the workspaces that put the most load on
// this process.
func (w *cell) busiest(sum map[topology.WorkspaceID]regions.TopWorkspace, posts, queries map[topology.WorkspaceID]int, deliveries map[topology.WorkspaceID]int64, seconds float64) []regions.TopWorkspace {
	for ws, n := range posts {
		t := sum[ws]
		t.Workspace, t.PostsPerS = ws, float64(n)/seconds
		sum[ws] = t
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
	for row, err := range directory.AllWorkspaces(ctx, w.directory) {
		if err == nil && row.Open() {
			n++
		}
	}
	return n
}
