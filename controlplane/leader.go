package controlplane

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"maps"
	"math/big"
	"slices"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"parley/controlplane/state"
	"parley/internal/ids"
	"parley/internal/sleep"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/migration"
	"parley/regions"
)

// leader is what only the leader does, while it leads: keys, publishing, opening and
// deleting workspaces in their cells.
type leader struct {
	n *Node

	signedMu sync.Mutex
	signed   map[string]token.Key // by kid, as published

	mu            sync.Mutex                   // locked before the state, never after
	seen          map[string]regionStatus      // by region, since this node leads
	inherited     map[string]regionStatus      // by region: what an earlier leader had published
	statusVersion uint64                       // counts changes of the two
	statusChanged chan struct{}                // closed and renewed with sightings
	published     map[string]uint64            // by region: the index its etcd reflects
	conditions    map[string]regions.Condition // by region: how full its etcd is
	uses          map[string]int64             // by operator token: when it was used, unless the log knows
	driver        *migration.Driver            // nil while this node does not lead
	orders        *MoveOrders                  // nil as long

	trends  trends
	balance func(context.Context) // spreads load by itself
	batches func(context.Context) // moves many workspaces for an operator
}

// regionStatus is what lives in a region, as its etcd last told.
type regionStatus struct {
	edges    []regions.Edge
	gateways map[topology.CellID][]regions.Gateway
	loads    []regions.Load
	at       time.Time
}

func newLeader(n *Node) *leader {
	l := &leader{n: n, statusChanged: make(chan struct{})}
	l.reset()
	return l
}

// reset drops what was seen while this node led: it is old when it leads again.
func (l *leader) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen, l.inherited, l.published = map[string]regionStatus{}, map[string]regionStatus{}, map[string]uint64{}
	l.conditions = map[string]regions.Condition{}
}

// dropRegion drops what was seen of a region that is no longer published to; of
// one that was deleted also what an earlier leader knew, and the others are told.
func (l *leader) dropRegion(id string, deleted bool) {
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

// run runs the tasks while this node leads, until ctx ends.
func (l *leader) run(ctx context.Context, elected <-chan bool) {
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
				l.n.log.Info("leading")
				stop = l.start(ctx)
			}
		}
	}
}

// start begins the tasks, once the state holds what earlier leaders recorded; stop
// ends them and waits.
func (l *leader) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	l.reset()
	var tasks sync.WaitGroup
	tasks.Go(func() {
		if !l.catchUp(ctx) {
			return
		}
		tasks.Go(func() { l.runKeyRotation(ctx) })
		tasks.Go(func() { l.runPublishers(ctx) })
		tasks.Go(func() { l.runCommands(ctx) })
		tasks.Go(func() { l.runMoves(ctx) })
		tasks.Go(func() { l.balance(ctx) })
		tasks.Go(func() { l.batches(ctx) })
	})
	return func() {
		cancel()
		tasks.Wait()
		l.reset()
	}
}

// catchUp waits until the state is that of the log's end; false if ctx ended first.
func (l *leader) catchUp(ctx context.Context) bool {
	for l.n.linearizable() != nil {
		if sleep.For(ctx, l.n.cfg.Election) != nil {
			return false
		}
	}
	return ctx.Err() == nil
}

// Lives of signing keys. The next one is published a week before it signs, so
// that every edge has it by then, also after days without etcd. A key's tokens
// outlive it by their own life at most, and so does its public half.
const (
	keyLifetime      = 90 * 24 * time.Hour
	keyLeadTime      = 7 * 24 * time.Hour
	keyCheckInterval = time.Hour
	retryDelay       = time.Second
)

// runKeyRotation initialises the cluster once and has the next signing key ready in time.
func (l *leader) runKeyRotation(ctx context.Context) {
	for {
		err := l.rotateKeys()
		wait := keyCheckInterval
		if err != nil {
			l.n.log.Warn("signing keys not tended; trying again", "err", err)
			wait = retryDelay
		}
		if sleep.For(ctx, wait) != nil {
			return
		}
	}
}

func (l *leader) rotateKeys() error {
	if err := l.n.linearizable(); err != nil {
		return err
	}
	now := l.n.deps.Now()
	var initialised, next bool
	var old []string
	var last int64
	l.n.fsm.read(func(s *state.State) {
		initialised = s.Initialised()
		for kid, k := range s.Keys {
			if len(k.Seed) > 0 {
				last = max(last, k.NotAfter)
			}
			if time.UnixMicro(k.NotAfter).Add(maxTokenTTL).Before(now) {
				old = append(old, kid)
			}
		}
		next = initialised && time.UnixMicro(last).Add(-keyLeadTime-keyCheckInterval).Before(now) // a look early, so that no look is late
	})
	if !initialised {
		_, _, err := l.n.propose(state.Initialise, callerInfo{}, l.firstEntry(now))
		return err
	}
	if next {
		k, err := newSigningKey(time.UnixMicro(max(last, now.UnixMicro())))
		if err != nil {
			return err
		}
		if _, _, err := l.n.propose(state.AddKey, callerInfo{}, k); err != nil {
			return err
		}
	}
	if err := l.flushTokenUses(); err != nil {
		return err
	}
	for _, kid := range old {
		if _, _, err := l.n.propose(state.DropKey, callerInfo{}, state.RevokeBody{ID: kid}); err != nil {
			return err
		}
	}
	return nil
}

func (l *leader) firstEntry(now time.Time) state.InitBody {
	secret := l.n.cfg.BootstrapToken
	if secret == "" {
		secret = newSecret()
		l.n.log.Warn("no bootstrap token is configured, and this is the first start: no operator will ever get in; stop all nodes, empty their directories, and start with one")
	}
	k, err := newSigningKey(now)
	if err != nil {
		k = state.SigningKey{} // refused by the state: tried again
	}
	return state.InitBody{
		Token: state.OperatorToken{ID: ids.New(ids.Operator), Name: "bootstrap", Hash: state.HashSecret(secret)},
		Key:   k,
	}
}

func newSigningKey(from time.Time) (state.SigningKey, error) {
	seed := make([]byte, ed25519.SeedSize)
	if _, err := rand.Read(seed); err != nil {
		return state.SigningKey{}, err
	}
	return state.SigningKey{
		KID: ulid.Make().String(), Seed: seed, NotBefore: from.UnixMicro(), NotAfter: from.Add(keyLifetime).UnixMicro(),
	}, nil
}

// newSecret is an operator token's secret: 256 random bits in letters and digits.
func newSecret() string {
	b := make([]byte, 32)
	_, _ = rand.Read(b) // crypto/rand's Read never fails
	return "pot_" + new(big.Int).SetBytes(b).Text(62)
}

// tokenKey is a state's key as package token has it.
func tokenKey(k state.SigningKey) token.Key {
	out := token.Key{KID: k.KID, Public: k.Public, NotBefore: time.UnixMicro(k.NotBefore), NotAfter: time.UnixMicro(k.NotAfter)}
	if len(k.Seed) > 0 {
		out.Private = ed25519.NewKeyFromSeed(k.Seed)
		out.Public, _ = out.Private.Public().(ed25519.PublicKey) // by its making
	}
	return out
}

// observe notes what lives in a region. Where all edges of the region, or all gateways
// of a cell, are gone at once, those that were there last are kept: an etcd that was
// wiped, or a cell that is cut off from it, looks the same, and silence is not death.
func (l *leader) observe(region string, s regionStatus) {
	l.trends.record(s.loads)
	l.mu.Lock()
	defer l.mu.Unlock()
	old, known := l.seen[region]
	if !known {
		old = l.inherited[region]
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
	if known && slices.Equal(old.edges, s.edges) && maps.EqualFunc(old.gateways, s.gateways, slices.Equal) {
		return
	}
	l.notifyStatusChange()
}

// notifyStatusChange wakes who waits for what lives. The caller holds l.mu.
func (l *leader) notifyStatusChange() {
	l.statusVersion++
	close(l.statusChanged)
	l.statusChanged = make(chan struct{})
}

// inherit takes what an etcd holds of an earlier leader's publication for what lives
// in regions that were not looked at yet: without it, a leader that can't reach one
// region's etcd would tell the other regions that nothing lives there.
func (l *leader) inherit(cells []regions.Cell, edges []regions.Edge) {
	found := map[string]regionStatus{}
	of := func(region topology.RegionID) regionStatus {
		s, ok := found[string(region)]
		if !ok {
			s.gateways = map[topology.CellID][]regions.Gateway{}
		}
		return s
	}
	for _, c := range cells {
		if len(c.Gateways) > 0 {
			s := of(c.Region)
			s.gateways[c.ID] = c.Gateways
			found[string(c.Region)] = s
		}
	}
	for _, e := range edges {
		s := of(e.Region)
		s.edges = append(s.edges, e)
		found[string(e.Region)] = s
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

// liveEndpoints is the edges of all regions that are known, and each cell's gateways. What
// lived in a region or cell that was deleted since may still be among what was seen.
func (l *leader) liveEndpoints() (edges []regions.Edge, gateways map[topology.CellID][]regions.Gateway, n uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gateways = map[topology.CellID][]regions.Gateway{}
	known := maps.Clone(l.inherited)
	maps.Copy(known, l.seen)
	l.n.fsm.read(func(s *state.State) {
		for _, r := range slices.Sorted(maps.Keys(known)) {
			if _, ok := s.Regions[r]; !ok {
				continue
			}
			edges = append(edges, known[r].edges...)
			for cell, gs := range known[r].gateways {
				if s.Cells[string(cell)].Region == r {
					gateways[cell] = gs
				}
			}
		}
	})
	return edges, gateways, l.statusVersion, l.statusChanged
}

// loadReportTTL is how old a cell's report may be before the cell counts as silent.
const loadReportTTL = 30 * time.Second

// loads are the cells' reports that are not old.
func (l *leader) loads() map[topology.CellID]regions.Load {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[topology.CellID]regions.Load{}
	for _, s := range l.seen {
		for _, load := range s.loads {
			if l.n.deps.Now().Sub(load.At) < loadReportTTL {
				out[load.Cell] = load
			}
		}
	}
	return out
}

func (l *leader) setPublished(region string, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.published[region] = index
}

func (l *leader) publishedIndexes() map[string]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.published)
}
