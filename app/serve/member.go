package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"parley/app/oneprocess"
	"parley/app/serve/internal/spare"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

const (
	memberInterval = time.Second
	// announceRetryDelay replaces memberInterval until the first announcement.
	announceRetryDelay = 50 * time.Millisecond
	announceTimeout    = 10 * time.Second
	describeTimeout    = 1500 * time.Millisecond
	// quorumWait is how long a machine waits for its cluster before it serves with its cached routes.
	quorumWait = 5 * time.Second
)

// errObsolete makes Run discard the control plane's data on this machine and start again.
var errObsolete = errors.New("the cluster was recovered without this machine")

// describeMachine returns the record that the cluster should have of this machine.
func (c Config) describeMachine(id identity, a addresses) *machinev1.Machine {
	hostname, _ := os.Hostname() // it is only displayed
	m := &machinev1.Machine{
		Name: id.Name, Region: id.Region, ControlId: id.ControlID, EdgeId: id.EdgeID, Witness: id.Witness, Hostname: hostname,
		ControlAddr: a.controlAPI(), Build: c.Build, Roles: id.Roles.List(), Cell: id.Cell, Zone: id.Zone,
	}
	if c.Advertise != "" {
		m.Address = c.advertised(0)
	}
	if !c.isAgent() {
		m.RaftAddr = a.Raft
	}
	if c.runs(machinerole.Control) {
		m.EtcdAddr = a.Etcd
	}
	if c.runs(machinerole.Cell) {
		m.CellAddrs = []string{a.Link, a.API}
	}
	if id.Cell != "" {
		m.ServerAddr = a.Raft
	}
	return m
}

// describe asks the control node at addr about the cluster. It returns nil if there is no response.
func (s *server) describe(ctx context.Context, addr string) *machinev1.DescribeResponse {
	view, _ := s.describePeer(ctx, addr)
	return view
}

// describePeer is like describe, and also reports whether that machine has a cell that can write.
func (s *server) describePeer(ctx context.Context, addr string) (_ *machinev1.DescribeResponse, canWrite bool) {
	view, canWrite, _ := s.callDescribe(ctx, addr, s.describeRequest()) // view is nil after an error
	return view, canWrite
}

func (s *server) callDescribe(
	ctx context.Context, addr string, request *machinev1.DescribeRequest,
) (_ *machinev1.DescribeResponse, canWrite bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	callCtx, call := connect.NewClientContext(ctx)
	r, err := machinev1connect.NewMachineServiceClient(s.web, "https://"+addr).Describe(callCtx, request)
	if err != nil {
		if i := slices.IndexFunc(s.current().Peers, func(p peer) bool { return p.ControlAddr == addr }); i >= 0 && pki.IsForeign(err) {
			_, _ = fetchAuthorities(ctx, addr, s.current().Peers[i].Name) // tells a wiped machine that it is missed
		}
		return nil, false, err
	}
	return r, call.ResponseHeader().Get(machinerole.HeaderCannotWrite) == "", nil
}

// view asks this machine's control node, or the one that an agent uses.
func (s *server) view(ctx context.Context) *machinev1.DescribeResponse {
	if s.isAgent() {
		return s.controlNodes.describe(ctx)
	}
	return s.describe(ctx, s.state.Addresses.Control)
}

// checkMembership runs before any role starts. It asks the other machines whether this one was removed
// or is a clone. Without a response the machine starts, because chat must not depend on the others.
func (s *server) checkMembership(ctx context.Context) error {
	id := s.current()
	errs := make([]error, len(id.Peers)+1)
	var all sync.WaitGroup
	for i, p := range id.Peers {
		all.Go(func() { errs[i] = s.checkView(ctx, s.describe(ctx, p.ControlAddr)) })
	}
	errs[len(id.Peers)] = s.checkNotCloned(ctx, id.lastControlAddr())
	all.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, errObsolete) }); i >= 0 {
		return errs[i]
	}
	return errors.Join(errs...)
}

// checkView returns an error if a control node's view of the cluster forbids this machine to run.
func (s *server) checkView(ctx context.Context, view *machinev1.DescribeResponse) error {
	id := s.current()
	switch {
	case view.GetMayRejoin():
		return problem.Wrap(errMayRejoin, problem.Invalid, "this machine (%s) was removed from its scaling group while it was absent; "+
			"start it with --join, and it joins again", id.Name)
	case slices.Contains(view.GetRemoved(), id.Name) && id.Joining:
		return problem.Wrap(errRemoved, problem.Invalid, "the cluster has given up on this machine's join, because it did not start in time; run the command again with a new token")
	case slices.Contains(view.GetRemoved(), id.Name):
		return s.errRemoved(id)
	}
	if recorded := recordOf(view, id.Name); recorded != nil {
		if err := s.checkNotCloned(ctx, recorded.GetControlAddr()); err != nil {
			return err
		}
	}
	if id.LogID != "" && view.GetReplacesLogId() == id.LogID && view.GetControlId() != id.ControlID {
		return errObsolete
	}
	return nil
}

var (
	errRemoved   = errors.New("the machine was removed")
	errMayRejoin = fmt.Errorf("%w from a scaling group", errRemoved)
)

func (c Config) errRemoved(id identity) error {
	return problem.Wrap(errRemoved, problem.Invalid, "this machine (%s) was removed from its cluster; to add it again, move %s aside, "+
		"and join with a new token", id.Name, c.Data)
}

// prepareRejoin makes a member of a scaling group, which has no data, a new machine that knows where the cluster is.
func (s *server) prepareRejoin() error {
	id, addrs := s.current(), map[string]string{}
	s.log.Warn("this machine was removed from its scaling group while it was absent; joining again", "name", id.Name)
	for _, p := range id.Peers {
		addrs[p.Name] = p.ControlAddr
	}
	if s.controlNodes != nil {
		addrs[""] = s.controlNodes.addr()
	}
	// Without these two files, the next start joins, even after a crash.
	errs := []error{s.writeJSON(controlAddrsFile, addrs), os.RemoveAll(filepath.Join(s.Data, stateFile))}
	for _, name := range slices.Concat([]string{identityFile, id.Name, id.EdgeID}, id.secretFiles()) {
		if name != "" {
			errs = append(errs, os.RemoveAll(filepath.Join(s.Data, name)))
		}
	}
	return errors.Join(errs...)
}

// secretFiles returns the files and directories that hold the cluster's secrets.
func (id identity) secretFiles() []string {
	return []string{
		"ca", nextAuthorityFile, rotationDir, "certs", "acme", firstControlID, id.etcdName(), sharedFilesDir, settingsFile, OperatorFile,
		agentKeyFile, replicaFile, storesDir, spare.Dir,
	}
}

// eraseKeys deletes the cluster's secrets from a machine that was removed. It keeps the cell's data, and reports whether it succeeded.
func (s *server) eraseKeys() bool {
	id := s.current()
	errs := []error{s.updateIdentity(func(id *identity) { id.Removed = true })}
	for _, name := range id.secretFiles() {
		errs = append(errs, os.RemoveAll(filepath.Join(s.Data, name)))
	}
	if err := errors.Join(append(errs, os.RemoveAll(oneprocess.OperatorTokenFile(s.Data)))...); err != nil {
		s.log.Error("failed to delete the cluster's keys from this machine; keep its data directory secret", "err", err)
		return false
	}
	return true
}

func recordOf(view *machinev1.DescribeResponse, name string) *machinev1.Machine {
	if i := slices.IndexFunc(view.GetMachines(), func(m *machinev1.Machine) bool { return m.GetName() == name }); i >= 0 {
		return view.GetMachines()[i]
	}
	return nil
}

// discardControlData makes this machine a follower of a cluster that was recovered without it. It also
// drops the routes, which may send users to a copy that is no longer the primary.
func (s *server) discardControlData() error {
	s.log.Warn("the cluster was recovered without this machine; rejoining it. The cell keeps its data")
	for _, dir := range []string{s.id.EdgeID, s.id.etcdName(), firstControlID} {
		if dir == "" {
			continue
		}
		if err := os.RemoveAll(filepath.Join(s.Data, dir)); err != nil {
			return problem.Wrap(err, problem.Internal, "cannot delete obsolete data: %v", err)
		}
	}
	return s.updateIdentity(func(id *identity) { id.LogID = "" })
}

// member keeps the cluster's record of this machine and this machine's view of the cluster current.
type member struct {
	settingsSync
	announced bool
	confirmed bool // a view has had its address
	moved     bool // the cluster had another address for it
	unlocked  bool // the restart lock of a previous run was released
	nextPeer  int
	// formerChecked is when the machine last looked for its original at its former address.
	formerChecked time.Time
}

// runMember is ready once the machine has announced itself. If the cluster has no leader, it is ready
// after quorumWait, unless the machine has never run in it, or may be a copy of one with data.
func (s *server) runMember(ctx context.Context, ready func()) error {
	if len(s.id.Peers) == 0 {
		if err := s.recordURL(ctx); err != nil {
			return err
		}
	}
	ready = sync.OnceFunc(ready)
	mayBeCopy := s.onProbation() && s.hasOwnCell()
	optional := len(s.id.Peers) > 0 && !s.id.Joining && !mayBeCopy
	if mayBeCopy {
		s.log.Info("this machine was known at another address, so it starts once the cluster has accepted it")
	}
	if optional {
		defer time.AfterFunc(quorumWait, ready).Stop()
	}
	m := &member{server: s}
	for began := time.Now(); ; {
		round := time.Now()
		view := s.view(ctx)
		if err := m.verify(ctx, view); err != nil {
			return err
		}
		s.verified.Store(&round)
		err, delay := m.update(ctx, view), memberInterval
		switch {
		case errors.Is(err, errDuplicate):
			return err
		case m.announced && !m.checked.IsZero():
			ready()
		case !optional && !mayBeCopy && time.Since(began) > startTimeout:
			return problem.Wrap(err, problem.Unavailable, "cannot register this machine with the cluster (%s); check it with `parley status`, and run this command again", describeFailure(err))
		case !optional && !mayBeCopy || time.Since(began) < quorumWait:
			delay = announceRetryDelay
		}
		if err != nil {
			s.log.Debug("failed to synchronize with the cluster; retrying", "err", err)
		}
		if sleep.For(ctx, delay) != nil {
			return nil // stopped
		}
	}
}

// verify checks the local view and, in turn, that of one other machine. A removed machine and one that a
// recovery has left behind receive no entries, so only another machine can tell them.
func (m *member) verify(ctx context.Context, local *machinev1.DescribeResponse) error {
	m.storeFirstPeers(local)
	if err := cmp.Or(m.checkNotDisplaced(local), m.checkView(ctx, local)); err != nil {
		return err
	}
	if m.started.Load() && m.current().Unverified && !m.onProbation() {
		_ = m.updateIdentity(func(id *identity) { id.Unverified = false }) // the next round tries again
	}
	if err := m.checkFormerAddr(ctx, local); err != nil {
		return err
	}
	m.applyRevocations(local)
	m.cutOff.Store(local.GetHasLeader() && slices.Contains(local.GetCutOff(), m.id.Name))
	peers := m.current().Peers
	if len(peers) == 0 || !m.started.Load() || m.isAgent() {
		return nil
	}
	m.nextPeer++
	view, canWrite := m.describePeer(ctx, peers[m.nextPeer%len(peers)].ControlAddr)
	// A machine that only its own connections get past a firewall has responses too, but no leader while its peers have one.
	inContact := view != nil && (local.GetHasLeader() || !view.GetHasLeader())
	if inContact || local.GetHasLeader() && len(peers) > 1 { // a leader needs a majority, and a round may take long
		m.peerSeen.Store(new(time.Now()))
	}
	if canWrite {
		m.writerSeen.Store(new(time.Now()))
	}
	return cmp.Or(m.checkNotDisplaced(view), m.checkView(ctx, view))
}

// storeFirstPeers stores the peers of a machine that has had none, even without a leader. They may have removed it already.
func (m *member) storeFirstPeers(local *machinev1.DescribeResponse) {
	if len(m.current().Peers) > 0 || len(m.id.peersAmong(local.GetMachines())) == 0 {
		return
	}
	if err := m.updateIdentity(func(id *identity) { *id = id.withMachines(local.GetMachines()) }); err != nil {
		m.log.Debug("failed to store the peers; retrying", "err", err)
	}
}

func (m *member) update(ctx context.Context, view *machinev1.DescribeResponse) error {
	if !view.GetHasLeader() || m.stopping.Load() || m.isAgent() && recordOf(view, m.id.Name) == nil {
		return problem.New(problem.Unavailable, "there is no leader")
	}
	started := m.started.Load() // before the record, which must have the result of the start when the lock is released
	want := m.describeMachine(m.id, m.state.Addresses)
	want.SettingsError = m.failure
	if m.replica != nil {
		m.replica.describe(want)
	}
	recorded := recordOf(view, m.id.Name)
	if !m.announced || !isRecorded(recorded, want) {
		err := m.announce(ctx, want)
		if operator.KindOf(err) == problem.Invalid && recorded != nil && recorded.GetControlAddr() != want.GetControlAddr() {
			return m.errDuplicate(recorded.GetAddress())
		} else if err != nil {
			return err
		}
	}
	if err := m.storeView(view, isRecorded(recorded, want)); err != nil {
		return err
	}
	if started && !m.unlocked && !m.restart {
		m.unlocked = true
		m.unlockRestart(ctx)
	}
	if err := m.step(ctx, view.GetSettingsVersion()); err != nil || m.replica == nil {
		return err
	}
	locked, err := m.replica.follow(ctx, view.GetStoresVersion())
	m.unlocked = m.unlocked && !locked
	return err
}

// isRecorded reports whether the cluster's record matches a machine's description. It ignores the zone, because release 0.3.0
// drops it from every announcement. The leader records it again after the upgrade.
func isRecorded(recorded, want *machinev1.Machine) bool {
	want = proto.CloneOf(want)
	want.Zone = recorded.GetZone()
	return proto.Equal(recorded, want)
}

// storeView stores what the machine must know of its cluster at the next start. hasRecord means that the view has the machine's
// latest announcement, which shows that its own control node has caught up.
func (m *member) storeView(view *machinev1.DescribeResponse, hasRecord bool) error {
	err := m.updateIdentity(func(id *identity) {
		id.Joining, id.Advertise, id.ClusterPort = false, m.Advertise, m.ClusterPort
		id.Unverified = m.onProbation() || m.moved && !m.started.Load()
		if m.isAgent() || hasRecord {
			*id = id.withMachines(view.GetMachines())
		}
		if m.isAgent() {
			return
		}
		if id.LogID = view.GetLogId(); m.hasMoved() {
			id.FormerAddr = m.id.lastControlAddr()
		}
	})
	if err == nil && m.isAgent() {
		m.deleteGivenAddrs()
	}
	return err
}

func (m *member) announce(ctx context.Context, record *machinev1.Machine) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if !m.announced && m.acmeStorage != nil {
		if err := m.acmeStorage.Seed(ctx); err != nil {
			return err
		}
	}
	r, err := m.store.Client.Announce(ctx, &machinev1.AnnounceRequest{Machine: record})
	if err != nil {
		return err
	}
	m.recorded.CompareAndSwap(nil, &cellapi.Checkpoint{Store: r.GetCheckpointStore(), Run: r.GetCheckpointRun(), Seq: r.GetCheckpointSeq()})
	m.announced, m.moved = true, m.moved || r.GetMoved()
	return nil
}
