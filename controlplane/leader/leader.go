// Package leader has the loops that only the Raft leader runs; Leader.start lists them. They publish routes
// to the regions, send commands to the cells, drive moves, standbys and restores, scrub the copies and rotate
// keys. The package also keeps what the leader has observed of the regions and cells, which the API reports.
package leader

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"maps"
	"math/big"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/failover"
	"parley/controlplane/health"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/token"
	"parley/internal/cache"
	"parley/internal/ids"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/migration"
	"parley/regions"
)

// Leader runs the leader-only tasks, such as rotating keys, publishing routes, and opening and
// deleting workspaces in their cells.
type Leader struct {
	n       *node.Node
	started time.Time

	recoveryMu sync.Mutex // see ensureAdminToken

	signedMu sync.Mutex
	signed   map[string]signature // by entry; see sign

	mu            sync.Mutex                   // lock order: mu before the FSM's lock
	seen          map[string]regionStatus      // by registry key: observed since this node became leader
	inherited     map[string]regionStatus      // by registry key: published by a previous leader
	statusVersion uint64                       // incremented when seen or inherited changes
	statusChanged chan struct{}                // closed and replaced when statusVersion changes
	published     map[string]uint64            // by registry key: the index its etcd reflects
	written       uint64                       // the highest index that any etcd has stored
	conditions    map[string]regions.Condition // by registry key: etcd storage usage
	uses          map[string]int64             // by operator token: last use not yet written to the log
	driver        *migration.Driver            // nil unless this node is the leader
	orders        *MoveOrders                  // nil unless this node is the leader

	standbys atomic.Pointer[failover.Driver] // nil unless this node is the leader
	observed atomic.Pointer[observations]    // likewise
	verdicts atomic.Pointer[health.Report]   // likewise

	rotationWait    atomic.Pointer[RotationWait] // nil unless a rotation cannot continue
	rotationChanged chan struct{}                // capacity 1; wakes runRotations

	connectivity *cache.Cache[string, connectivityResult] // by cell

	collectors []prometheus.Collector // see AddCollector

	Trends   Trends
	Stores   StoreChecks
	Scrubs   ScrubProgress
	Restores Restores
	Refusals Refusals
	added    []func(context.Context) // see AddTasks
}

// regionStatus holds the live edges, gateways and load reports last read from a region's etcd.
type regionStatus struct {
	edges    []regions.Edge
	gateways map[topology.CellID][]regions.Gateway
	loads    []regions.Load
	at       time.Time

	// What the last poll found. The other edges and gateways are the last known ones.
	liveEdges bool
	liveCells map[topology.CellID]bool
}

// New returns the leader tasks of a node. It performs no I/O.
func New(n *node.Node) *Leader {
	const cachedCells = 1024
	l := &Leader{n: n, statusChanged: make(chan struct{}), connectivity: cache.New[string, connectivityResult](cachedCells)}
	l.started, l.rotationChanged = time.Now(), make(chan struct{}, 1)
	l.reset()
	return l
}

// AddTasks adds tasks that run in each term of this leader until their context is done. Call it before run.
func (l *Leader) AddTasks(tasks ...func(context.Context)) {
	l.added = append(l.added, tasks...)
}

// reset discards all observations, which would be stale in a later term.
func (l *Leader) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen, l.inherited, l.published = map[string]regionStatus{}, map[string]regionStatus{}, map[string]uint64{}
	l.conditions, l.written = map[string]regions.Condition{}, 0
}

// dropRegion discards the observed status of a region whose publisher has stopped. For a deleted
// region, it also discards the inherited status and notifies the other publishers.
func (l *Leader) dropRegion(id string, deleted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.seen, id)
	delete(l.published, id)
	delete(l.conditions, id)
	if deleted {
		delete(l.inherited, id)
		l.notifyStatusChange()
	}
}

// Run starts and stops the leader tasks as leadership changes, until ctx is done.
func (l *Leader) Run(ctx context.Context, elected <-chan bool) {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case <-ctx.Done():
			return
		case leads := <-elected:
			stop()
			stop = func() {}
			if leads {
				l.n.Log.Info("became leader")
				stop = l.start(ctx)
			}
		}
	}
}

// start launches the leader tasks once all entries of earlier terms are applied. stop cancels the
// tasks and waits for them.
func (l *Leader) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	l.reset()
	var tasks sync.WaitGroup
	tasks.Go(func() {
		if !l.catchUp(ctx) {
			return
		}
		tasks.Go(func() { l.runKeyRotation(ctx) })
		tasks.Go(func() { l.runRecoveryToken(ctx) })
		tasks.Go(func() { l.runRotations(ctx) })
		tasks.Go(func() { l.runPublishers(ctx) })
		tasks.Go(func() { l.runCommands(ctx) })
		tasks.Go(func() { l.runMoves(ctx) })
		tasks.Go(func() { l.runStandbys(ctx) })
		tasks.Go(func() { l.runVerdicts(ctx) })
		tasks.Go(func() { l.runReconciliation(ctx) })
		tasks.Go(func() { l.runStoreChecks(ctx) })
		tasks.Go(func() { l.runCheckpoints(ctx) })
		tasks.Go(func() { l.runScrubs(ctx) })
		tasks.Go(func() { l.runRestores(ctx) })
		tasks.Go(func() { l.watchMachines(ctx) })
		tasks.Go(func() { l.watchZones(ctx) })
		tasks.Go(func() { l.runDefaultStandbys(ctx) })
		tasks.Go(func() { l.runZoneSpread(ctx) })
		for _, run := range l.added {
			tasks.Go(func() { run(ctx) })
		}
	})
	return func() {
		cancel()
		tasks.Wait()
		l.reset()
	}
}

// catchUp waits until the whole log is applied. It returns false if ctx is done first.
func (l *Leader) catchUp(ctx context.Context) bool {
	for l.n.Linearizable() != nil {
		if sleep.For(ctx, l.n.Config.Election) != nil {
			return false
		}
	}
	return ctx.Err() == nil
}

// Signing key rotation. The next key is published a week before it is used, so that every edge has
// it even after days without etcd. A retired key's public key is kept for the maximum token
// lifetime.
const (
	KeyLifetime      = 90 * 24 * time.Hour
	KeyLeadTime      = 7 * 24 * time.Hour
	keyCheckInterval = time.Hour
)

// runKeyRotation initializes the cluster if necessary and rotates the signing keys.
func (l *Leader) runKeyRotation(ctx context.Context) {
	for {
		err := l.rotateKeys()
		wait := keyCheckInterval
		if err != nil {
			l.n.Log.Warn("failed to rotate signing keys; retrying", "err", err)
			wait = node.RetryDelay
		}
		if sleep.For(ctx, wait) != nil {
			return
		}
	}
}

func (l *Leader) rotateKeys() error {
	if err := l.n.Linearizable(); err != nil {
		return err
	}
	now := l.n.Deps.Now()
	var initialised, next bool
	var old []string
	var last int64
	l.n.FSM.Read(func(s *state.State) {
		initialised = s.Initialised()
		for kid, k := range s.Keys {
			if len(k.Seed) > 0 {
				last = max(last, k.NotAfter)
			}
			if time.UnixMicro(k.NotAfter).Add(MaxTokenTTL).Before(now) {
				old = append(old, kid)
			}
		}
		next = initialised && time.UnixMicro(last).Add(-KeyLeadTime-keyCheckInterval).Before(now) // one interval early, so that the key is never late
	})
	if !initialised {
		_, _, err := l.n.Propose(state.Initialise, node.CallerInfo{}, l.firstEntry(now))
		return err
	}
	if next {
		k, err := NewSigningKey(time.UnixMicro(max(last, now.UnixMicro())))
		if err != nil {
			return err
		}
		if _, _, err := l.n.Propose(state.AddKey, node.CallerInfo{}, k); err != nil {
			return err
		}
	}
	if err := l.flushTokenUses(); err != nil {
		return err
	}
	for _, kid := range old {
		if _, _, err := l.n.Propose(state.DropKey, node.CallerInfo{}, state.RevokeBody{ID: kid}); err != nil {
			return err
		}
	}
	return nil
}

func (l *Leader) firstEntry(now time.Time) state.InitBody {
	secret := l.n.Config.BootstrapToken
	if secret == "" {
		secret = NewSecret()
		l.n.Log.Warn("first start without a bootstrap token: no operator will be able to authenticate; stop all nodes, empty their data directories and restart with a bootstrap token")
	}
	k, err := NewSigningKey(now)
	if err != nil {
		k = state.SigningKey{} // the state machine rejects it, and the caller retries
	}
	t := state.OperatorToken{ID: ids.New(ids.Operator), Name: state.BootstrapTokenName, Hash: state.HashSecret(secret)}
	if ttl := l.n.Config.BootstrapTokenTTL; ttl != 0 {
		t.Ends = now.Add(ttl).UnixMicro()
	}
	return state.InitBody{Token: t, Key: k}
}

// NewSigningKey generates a key that signs tokens for KeyLifetime, starting at from.
func NewSigningKey(from time.Time) (state.SigningKey, error) {
	seed := make([]byte, ed25519.SeedSize)
	if _, err := rand.Read(seed); err != nil {
		return state.SigningKey{}, err
	}
	return state.SigningKey{
		KID: ulid.Make().String(), Seed: seed, NotBefore: from.UnixMicro(), NotAfter: from.Add(KeyLifetime).UnixMicro(),
	}, nil
}

// NewSecret returns an operator token secret: 256 random bits in base 62.
func NewSecret() string {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // crypto/rand's Read never fails
	return "pot_" + new(big.Int).SetBytes(b).Text(62)
}

// storedKey converts a published key to one that can only verify.
func storedKey(k token.Key) state.SigningKey {
	out := state.SigningKey{
		KID: k.KID, Public: k.Public, NotBefore: k.NotBefore.UnixMicro(), NotAfter: k.NotAfter.UnixMicro(), Retired: k.Retired,
	}
	for digest := range slices.Chunk(k.Issued, token.DigestBytes) {
		out.Issued = append(out.Issued, state.IssuedToken{Digest: digest, Expires: k.NotAfter.Add(MaxTokenTTL).UnixMicro()})
	}
	return out
}

// observe records a region's status. If all edges of the region or all gateways of a cell disappear
// together, it keeps the last known ones. They may still be serving, because a wiped etcd or a
// partition from etcd has the same symptom.
func (l *Leader) observe(region string, s regionStatus) {
	l.Trends.record(s.loads)
	l.mu.Lock()
	defer l.mu.Unlock()
	old, known := l.seen[region]
	if !known {
		old = l.inherited[region]
	}
	moved := l.forgetElsewhere(region, s)
	s.liveEdges, s.liveCells = len(s.edges) > 0, map[topology.CellID]bool{}
	for cell := range s.gateways {
		s.liveCells[cell] = true
	}
	if len(s.edges) == 0 {
		s.edges = old.edges
	}
	for cell, gs := range old.gateways {
		if len(s.gateways[cell]) == 0 {
			s.gateways[cell] = gs
		}
	}
	l.seen[region] = s
	if known && !moved && slices.Equal(old.edges, s.edges) && maps.EqualFunc(old.gateways, s.gateways, slices.Equal) {
		return
	}
	l.notifyStatusChange()
}

// forgetElsewhere deletes the last known entries of other registries that s, the status of one, has live.
// Their processes have switched to that machine's etcd. It reports whether there were any. The caller must hold l.mu.
func (l *Leader) forgetElsewhere(key string, s regionStatus) (moved bool) {
	registered := func(e regions.Edge) bool {
		return slices.ContainsFunc(s.edges, func(live regions.Edge) bool { return live.ID == e.ID && live.Region == e.Region })
	}
	for _, all := range []map[string]regionStatus{l.seen, l.inherited} {
		for otherKey, other := range all {
			if otherKey == key {
				continue
			}
			for cell := range s.gateways {
				if _, ok := other.gateways[cell]; ok && !other.liveCells[cell] {
					delete(other.gateways, cell)
					moved = true
				}
			}
			if !other.liveEdges && slices.ContainsFunc(other.edges, registered) {
				other.edges, moved = slices.DeleteFunc(slices.Clone(other.edges), registered), true
				all[otherKey] = other
			}
		}
	}
	return moved
}

// notifyStatusChange wakes the tasks that wait for region status changes. The caller must hold
// l.mu.
func (l *Leader) notifyStatusChange() {
	l.statusVersion++
	close(l.statusChanged)
	l.statusChanged = make(chan struct{})
}

// inherit uses the cells and edges published by a previous leader as the status of regions that
// have not been polled yet. Otherwise, a leader that cannot reach one region's etcd would publish
// that region as empty to the others.
func (l *Leader) inherit(cells []regions.Cell, edges []regions.Edge) {
	found := map[string]regionStatus{}
	of := func(region topology.RegionID, id string) (key string, s regionStatus) {
		l.n.FSM.Read(func(s *state.State) { key = s.RegistryKeyOf(string(region), id) })
		if s = found[key]; s.gateways == nil {
			s.gateways = map[topology.CellID][]regions.Gateway{}
		}
		return key, s
	}
	for _, c := range cells {
		if len(c.Gateways) > 0 {
			key, s := of(c.Region, string(c.ID))
			s.gateways[c.ID] = c.Gateways
			found[key] = s
		}
	}
	for _, e := range edges {
		key, s := of(e.Region, string(e.ID))
		s.edges = append(s.edges, e)
		found[key] = s
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fresh := false
	for region, s := range found {
		if _, ok := l.inherited[region]; !ok {
			l.inherited[region] = s
			fresh = true
		}
	}
	if fresh {
		l.notifyStatusChange()
	}
}

// LiveEndpoints returns the edges of all regions, the gateways of each cell, the status version,
// and a channel that is closed when it changes. It filters out regions and cells that were deleted
// after being observed.
func (l *Leader) LiveEndpoints() (edges []regions.Edge, gateways map[topology.CellID][]regions.Gateway, n uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gateways = map[topology.CellID][]regions.Gateway{}
	known, listed := maps.Clone(l.inherited), map[regions.Edge]bool{}
	maps.Copy(known, l.seen)
	l.n.FSM.Read(func(s *state.State) {
		for _, r := range s.Registries() {
			for _, e := range known[r.Key].edges {
				if !listed[e] && !s.IsRemovedEdge(string(e.ID)) {
					edges, listed[e] = append(edges, e), true
				}
			}
			for cell, gs := range known[r.Key].gateways {
				if s.MayRegister(string(cell), r) {
					gateways[cell] = mergeGateways(gateways[cell], gs)
				}
			}
		}
	})
	return edges, gateways, l.statusVersion, l.statusChanged
}

// LastSeen returns when this leader last read each registry, by registry key.
func (l *Leader) LastSeen() map[string]time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make(map[string]time.Time, len(l.seen))
	for key, s := range l.seen {
		out[key] = s.at
	}
	return out
}

// mergeGateways combines the registrations of a cell whose processes are switching to another machine's etcd.
func mergeGateways(a, b []regions.Gateway) []regions.Gateway {
	if len(a) == 0 {
		return b
	}
	all := slices.SortedFunc(slices.Values(slices.Concat(a, b)), func(x, y regions.Gateway) int {
		return cmp.Or(cmp.Compare(x.ID, y.ID), cmp.Compare(y.Incarnation, x.Incarnation))
	})
	return slices.CompactFunc(all, func(x, y regions.Gateway) bool { return x.ID == y.ID })
}

// loadReportTTL is the age at which a cell's load report is considered stale.
const loadReportTTL = 30 * time.Second

// Loads returns the load reports that are not stale, by cell.
func (l *Leader) Loads() map[topology.CellID]regions.Load {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[topology.CellID]regions.Load{}
	for _, s := range l.seen {
		for _, load := range s.loads {
			if l.n.Deps.Now().Sub(load.At) < loadReportTTL {
				out[load.Cell] = mergeLoads(out[load.Cell], load)
			}
		}
	}
	return out
}

// mergeLoads is like mergeGateways for load reports. A process may be in both, so it does not add them.
func mergeLoads(a, b regions.Load) regions.Load {
	if a.Cell == "" {
		return b
	}
	processes := slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Processes, b.Processes))))
	if cmp.Or(cmp.Compare(len(b.Processes), len(a.Processes)), b.At.Compare(a.At)) > 0 {
		a = b
	}
	a.Processes = processes
	return a
}

// dropLoads discards the load reports from a registry, so that placement avoids its cells.
func (l *Leader) dropLoads(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s, ok := l.seen[key]; ok {
		s.loads, s.liveEdges, s.liveCells = nil, false, nil
		l.seen[key] = s
	}
}

// RegistriesOf returns the registries that serve a region.
func (l *Leader) RegistriesOf(r state.Region) (out []state.Registry) {
	l.n.FSM.Read(func(s *state.State) { out = s.RegistriesOf(r) })
	return out
}

func (l *Leader) setPublished(region string, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.published[region] = index
}

func (l *Leader) recordWrite(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written = max(l.written, index)
}

// newestWrite returns the highest index that any etcd has stored, or 0 if r need not keep up with the others.
func (l *Leader) newestWrite(r state.Registry) uint64 {
	if r.Machine == "" {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.written
}

// PublishedIndexes returns the Raft index that each registry's etcd reflects, by registry key.
func (l *Leader) PublishedIndexes() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.published)
}
