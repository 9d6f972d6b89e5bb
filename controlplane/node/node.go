// Package node runs one member of the control plane's Raft cluster: the log and its transport, the state
// machine, snapshots, membership and recovery from a lost quorum.
package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"parley/controlplane/state"
	"parley/internal/auth/pki"
	"parley/internal/disk"
	"parley/internal/ids"
	"parley/internal/problem"
)

// Node is a control plane node. Create it with New and pass it to controlplane.Run once.
// Its exported fields are for the packages leader and api.
type Node struct {
	Config    Config
	Deps      Deps
	Log       *slog.Logger
	FSM       *FSM
	Raft      *raft.Raft // set by Run
	Stall     *Stall     // tracks whether the Raft log's disk is stalled
	Metrics   *Metrics
	Contacts  ContactTracker
	Local     LocalMembership
	PeerHTTP  *http.Transport // for requests to other nodes
	AgentHTTP *http.Transport

	// AuthorityFiles is held while a machine's CA files are read or replaced.
	AuthorityFiles sync.Mutex

	// ChangingMembers serializes the leader's membership changes and guards lastMemberChange.
	ChangingMembers  sync.Mutex
	lastMemberChange uint64        // index of the last addition by this node
	memberAdded      chan struct{} // capacity 1; wakes runMembership

	lead          LeaderTasks  // set by Run
	layer         *streamLayer // set by Run
	startedAt     time.Time    // set by Run
	up            atomic.Bool  // Raft is set
	confirmations *confirmations
	transfers     atomic.Uint64 // the number of leadership transfers that have begun
	// caughtUp is the last term in which this node, as leader, applied all entries committed in
	// earlier terms.
	caughtUp atomic.Uint64
	// proposing is held for writing while the state is reinstalled at a higher index.
	proposing sync.RWMutex
}

// LeaderTasks is the work that a node does only while it is the Raft leader.
type LeaderTasks interface {
	// Run starts and stops the tasks as elected reports changes of leadership, until ctx is done.
	Run(ctx context.Context, elected <-chan bool)
	// PublishedIndexes returns the Raft index that each registry's etcd reflects.
	PublishedIndexes() map[string]uint64
	// WakeRotation reports that a holder of the cluster's keys was removed. It must not block.
	WakeRotation()
	// Collectors returns the metrics that only the leader exports.
	Collectors() []prometheus.Collector
}

// APIServer serves the control API and the requests of other nodes.
type APIServer interface {
	// Run serves until ctx is done. It calls listening once its ports are open.
	Run(ctx context.Context, listening func()) error
}

// New validates the config and returns a Node. It performs no I/O.
func New(cfg Config, deps Deps) (*Node, error) {
	cfg = cfg.withDefaults()
	if deps.Now == nil {
		deps.Now = time.Now
	}
	if deps.Free == nil {
		deps.Free = disk.Free
	}
	if deps.Log == nil {
		deps.Log = slog.New(slog.DiscardHandler)
	}
	if err := cfg.validate(deps); err != nil {
		return nil, err
	}
	n := &Node{
		Config: cfg, Deps: deps, Log: deps.Log.With("node", cfg.ID), FSM: NewFSM(), Stall: newStall(), Metrics: newMetrics(),
		memberAdded: make(chan struct{}, 1),
	}
	n.PeerHTTP = n.newTransport(n.Deps.Identity.Client(pki.RoleControl))
	n.AgentHTTP = n.newTransport(n.Deps.Identity.AgentClient(n.IsAgentKey))
	n.confirmations = newConfirmations()
	return n, nil
}

// Raft limits and timeouts.
const (
	snapshotsKept    = 3
	connsPerPeer     = 3
	raftIOTimeout    = 5 * time.Second
	ProposeTimeout   = 5 * time.Second
	leaderWait       = 30 * time.Second
	notifyBufferSize = 16
	// noElections is the election timeout of a node that has not caught up. Its partial log may end at
	// an old configuration in which it is the only voter.
	noElections = 10 * 365 * 24 * time.Hour
)

// Run joins the cluster, serves the API and calls ready once there is a leader. When ctx is done,
// it transfers leadership and returns. It returns an error if the log contains an entry that this
// build does not support, if a peer is too old, if its data is damaged, or if a recovery has made that obsolete.
func (n *Node) Run(ctx context.Context, lead LeaderTasks, server APIServer, ready func()) (err error) {
	followRevocations := n.loadRevocations()
	stopRaft, elected, err := n.startRaft()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopRaft()) }()
	defer n.PeerHTTP.CloseIdleConnections()
	defer n.AgentHTTP.CloseIdleConnections()
	run, cancel := context.WithCancel(context.WithoutCancel(ctx))
	n.startedAt = n.Deps.Now()
	n.Contacts.watch(n.Raft)
	n.lead = lead
	n.up.Store(true)
	var tasks sync.WaitGroup
	failed := make(chan error, 3) // from the API server, the joiner and the release check
	listening := make(chan struct{})
	tasks.Go(func() { n.lead.Run(run, elected) })
	tasks.Go(func() { n.runMembership(run) })
	tasks.Go(func() { followRevocations(run) })
	tasks.Go(func() { n.runScheduledSnapshots(run, n.Config.Snapshots) })
	tasks.Go(func() { failed <- server.Run(run, func() { close(listening) }) })
	tasks.Go(func() { failed <- n.runJoiner(run) })
	tasks.Go(func() {
		if err := n.checkPeerReleases(run); err != nil {
			failed <- err
		}
	})
	defer func() {
		cancel()
		tasks.Wait()
		for len(failed) > 0 {
			err = errors.Join(err, <-failed)
		}
	}()
	if err := n.register(n.Deps.Metrics); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot register metrics")
	}
	if err := n.waitForLeader(ctx, listening, failed); err != nil {
		return err
	}
	if n.Config.OneProcess && n.Local.Check() == nil {
		// Heartbeats then come every 0.3 to 0.6 of the initial timeout, which is still below the lease.
		if err := n.setElectionTimeout(3 * n.Config.Election); err != nil {
			return err
		}
	}
	ready()
	select {
	case <-ctx.Done():
		if n.Config.Machine != nil { // the API takes a second to stop, in which the other machines would have no working leader
			n.stepDown()
		}
		return nil
	case <-n.FSM.halt:
		return n.FSM.err()
	case err := <-failed:
		return err
	}
}

// startRaft opens the log and starts Raft. stop transfers leadership and shuts Raft down.
func (n *Node) startRaft() (stop func() error, elected <-chan bool, err error) {
	full := disk.NewRetrier(n.Log.With("dir", filepath.Join(n.Config.Dir, "log")))
	log, snaps, err := n.openData(full)
	if err != nil {
		return nil, nil, err
	}
	if err := removeRestoreFiles(n.Config.Dir); err != nil {
		err = problem.Wrap(err, problem.Internal, "cannot remove temporary restore files in %s", n.Config.Dir)
		return nil, nil, errors.Join(err, log.Close())
	}
	log.onDamage = n.FSM.stop
	logger := raftLogger(n.Log)
	hasState, err := raft.HasExistingState(log, log, snaps)
	if err == nil {
		err = n.Local.load(log, hasState)
	}
	if err == nil {
		n.layer, err = n.listen()
	}
	if err != nil {
		return nil, nil, errors.Join(err, log.Close())
	}
	transportConfig := &raft.NetworkTransportConfig{Stream: n.layer, MaxPool: connsPerPeer, Timeout: raftIOTimeout, Logger: logger}
	if slices.ContainsFunc(n.Config.Peers, func(p Peer) bool { return n.Config.moved(p.ID) != Peer{} }) {
		transportConfig.ServerAddressProvider, transportConfig.Logger = addressProvider{n}, hclog.NewNullLogger() // it would warn of every fallback
	}
	transport := confirmingTransport{raft.NewNetworkTransportWithConfig(transportConfig), n.confirmations}
	watched := &watchedLog{LogStore: log, node: n.Config.ID, full: full, busy: make(chan struct{}, 1)}
	notify := make(chan bool, notifyBufferSize)
	conf := n.raftConfig(notify)
	conf.Logger = logger
	var via raft.Transport = transport
	if n.Config.Machine != nil {
		via = retryingTransport{transport, n}
	}
	if n.Raft, err = raft.NewRaft(conf, n.FSM, watched, log, snaps, via); err != nil {
		return nil, nil, errors.Join(problem.Wrap(err, problem.Internal, "cannot start Raft"), transport.Close(), log.Close())
	}
	watching, unwatch := context.WithCancel(context.Background())
	watcher := make(chan struct{})
	go func() { defer close(watcher); n.monitorDisk(watching, watched, n.layer) }()
	return func() error {
		unwatch()
		<-watcher
		n.stepDown()
		err := shutdownRaft(n.Raft, full)
		transport.CloseStreams() // Close leaves outgoing connections open
		if err != nil {
			return errors.Join(err, transport.Close()) // Raft may still be using the log, so leave it open
		}
		return errors.Join(err, transport.Close(), log.Close())
	}, notify, nil
}

// stepDown transfers leadership to another voter if this node is the leader.
func (n *Node) stepDown() {
	if n.Raft.State() == raft.Leader && len(n.Members().Voters()) > 1 {
		if err := n.Await(n.Raft.LeadershipTransfer()); err != nil {
			n.Log.Info("failed to transfer leadership", "err", err)
		}
	}
}

func (n *Node) raftConfig(notify chan bool) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.Config.ID)
	c.HeartbeatTimeout, c.ElectionTimeout = n.heartbeatTimeout(n.Config.Election), n.Config.Election
	if n.Local.Check() != nil {
		c.HeartbeatTimeout, c.ElectionTimeout = noElections, noElections
	}
	c.LeaderLeaseTimeout = n.Config.Election / 2
	// In an idle cluster, followers learn of the last commit only after CommitTimeout. A long
	// timeout is acceptable because followers serve only stale reads, and it avoids a constant
	// stream of empty messages.
	c.CommitTimeout = n.Config.Election / 2
	if n.Config.Machine != nil { // its election timeout is short, and it shares its processors with a cell
		c.LeaderLeaseTimeout = n.Config.Election
	}
	if n.Config.OneProcess {
		c.LeaderLeaseTimeout, c.CommitTimeout = n.Config.Election, n.Config.Election
	}
	c.SnapshotThreshold = n.Config.SnapshotEvery
	c.NotifyCh = notify
	return c
}

// heartbeatTimeout returns how long a follower waits for its leader. Raft checks it at random intervals, so an election can start
// up to three times as late. It must not be shorter than the leader's lease.
func (n *Node) heartbeatTimeout(election time.Duration) time.Duration {
	if n.Config.Machine != nil || n.Config.OneProcess {
		return election
	}
	return election * 3 / 4
}

// setElectionTimeout changes Raft's election timeout, and with it the heartbeat interval.
func (n *Node) setElectionTimeout(d time.Duration) error {
	c := n.Raft.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = n.heartbeatTimeout(d), d
	if err := n.Raft.ReloadConfig(c); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot reload the Raft configuration")
	}
	return nil
}

func (n *Node) waitForLeader(ctx context.Context, listening <-chan struct{}, failed <-chan error) error {
	select {
	case <-listening:
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
	limit := time.NewTimer(leaderWait)
	defer limit.Stop()
	poll := time.NewTicker(n.Config.Election / 20)
	defer poll.Stop()
	for {
		known := false
		n.FSM.Read(func(s *state.State) { known = s.Initialised() })
		if known && n.Ready() == nil {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return nil
		case <-n.FSM.halt:
			return n.FSM.err()
		case err := <-failed:
			return err
		case <-limit.C:
			n.Log.Warn("not ready yet; serving only requests that do not need a leader", "dur", leaderWait, "reason", n.Ready())
			return nil
		}
	}
}

// CallerInfo identifies the originator of a request.
type CallerInfo struct {
	Actor, From string
	Token       string // operator token ID
	Console     bool   // authenticated with a console session or key
	Request     string // request ID, if any
}

// Propose appends an entry to the log and waits until this node has applied it. It returns the
// entry's audit ID and index.
func (n *Node) Propose(t state.Type, who CallerInfo, body any) (audit string, index uint64, err error) {
	n.proposing.RLock()
	defer n.proposing.RUnlock()
	e, err := state.NewEntry(t, n.Deps.Now(), body)
	if err != nil {
		return "", 0, err
	}
	e.Actor, e.From = who.Actor, who.From
	if who.Actor != "" {
		e.Audit = cmp.Or(who.Request, ids.New(ids.Audit))
	}
	b, err := e.Encode()
	if err != nil {
		return "", 0, problem.Wrap(err, problem.Internal, "cannot encode log entry")
	}
	f := n.Raft.Apply(b, ProposeTimeout)
	began := time.Now()
	err = n.Await(f)
	n.Metrics.proposals.WithLabelValues(outcome(err)).Observe(time.Since(began).Seconds())
	if err != nil {
		return "", 0, RaftError(err)
	}
	if a, ok := f.Response().(applyResult); ok && a.err != nil {
		return "", 0, a.err
	}
	return e.Audit, f.Index(), nil
}

func outcome(err error) string {
	if err != nil {
		return "failed"
	}
	return "done"
}

// RaftError converts the error of a Raft operation, and tells whether the change may have been applied.
func RaftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrRaftShutdown):
		return NotLeaderError(err)
	default: // leadership was lost, but the entry may have been committed
		return problem.Wrap(err, problem.Unknown, "the control plane lost its leader during the request; the change may have been applied, so check before retrying")
	}
}

// Linearizable returns once this node's state includes every write acknowledged before the call. A
// leader applies its own writes before acknowledging them, and one barrier per term covers the
// writes of earlier leaders. A read therefore costs one round of heartbeats, and only the first
// read of a term appends an entry.
func (n *Node) Linearizable() error {
	term := n.Raft.CurrentTerm()
	if n.caughtUp.Load() != term {
		if err := n.Await(n.Raft.Barrier(ProposeTimeout)); err != nil {
			return NotLeaderError(err)
		}
	}
	if err := n.confirmLeader(); err != nil {
		return NotLeaderError(err)
	}
	if n.Raft.CurrentTerm() != term { // leadership may have been lost and regained
		return NotLeaderError(raft.ErrLeadershipLost)
	}
	n.caughtUp.Store(term)
	return nil
}

// NotLeaderError wraps err in an error that asks the caller to retry.
func NotLeaderError(err error) error {
	return problem.Wrap(err, problem.Unavailable, "this node is not the leader; try again")
}

// RetryDelay is the delay before a failed background task runs again.
const RetryDelay = time.Second
