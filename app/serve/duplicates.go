package serve

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	controlstate "parley/controlplane/state"
	"parley/internal/auth/machinerole"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
)

// One identity runs once. A copy of a data directory shows itself by another address than the cluster has recorded. It is refused
// while the original runs, and if it lacks changes that the original has made. Otherwise it takes over, and the original stops.

// probation is how long a machine at a new address must have served before a rollback no longer counts as a sign of a copy. By then, all
// witnesses have compared their checkpoints with its own.
const probation = 10 * time.Second

// soleFor is how long a check shows that no copy has taken over. The cluster accepts one only after a longer silence.
const soleFor = 3 * time.Second

// formerAddrInterval is how often a control machine that has moved looks for its original.
const formerAddrInterval = 5 * time.Second

// errDuplicate is the cause of the errors that stop one of two processes with the same identity.
var errDuplicate = errors.New("another process has this machine's identity")

// errDisplaced makes Run start the machine again. It then waits until the cluster has accepted or refused it.
var errDisplaced = errors.New("the cluster has recorded another process in this one's place")

func (s *server) errDuplicate(running string) error {
	return problem.Wrap(errDuplicate, problem.Invalid, "%s is a copy of the data directory of machine %s, which is running at %s. "+
		"To add a machine, join with another directory and a token from `parley node token`; keep this one if it has served users",
		s.Data, s.id.Name, running)
}

// lastControlAddr returns the address that the machine had when it last ran, or "".
func (id identity) lastControlAddr() string {
	if id.Advertise == "" {
		return ""
	}
	return net.JoinHostPort(id.Advertise, strconv.Itoa(id.ClusterPort+controlPort))
}

// hasMoved reports whether a member of a cluster has started at a new address.
func (s *server) hasMoved() bool {
	last := s.id.lastControlAddr()
	return last != "" && s.Advertise != "" && last != s.advertised(controlPort) && (len(s.id.Peers) > 0 || s.id.HasAgents)
}

// onProbation reports whether a machine that has moved may still turn out to be an outdated copy.
func (s *server) onProbation() bool {
	since := s.startedAt.Load()
	return (s.hasMoved() || s.current().Unverified) && (since == nil || time.Since(*since) < probation)
}

// hasOwnCell reports whether the machine's data directory has workspaces.
func (s *server) hasOwnCell() bool { return s.runs(machinerole.Cell) && s.id.Cell == "" }

// isSole implements roles.Cell.Sole.
func (s *server) isSole() bool {
	at := s.verified.Load()
	return at != nil && time.Since(*at) < soleFor
}

// checkNotDisplaced stops the roles of a machine with a cell if a view shows that a copy has announced itself. That one may still
// turn out to be outdated, so the machine starts again.
func (m *member) checkNotDisplaced(view *machinev1.DescribeResponse) error {
	recorded := recordOf(view, m.id.Name)
	switch {
	case recorded == nil || !view.GetHasLeader() || !m.hasOwnCell():
	case recorded.GetControlAddr() == m.state.Addresses.controlAPI():
		m.confirmed = true
	case m.confirmed:
		m.verified.Store(nil)
		m.log.Warn("a copy of this machine has started elsewhere; pausing until the cluster has chosen one", "address", recorded.GetAddress())
		return errors.Join(errDisplaced, m.updateIdentity(func(id *identity) { id.Unverified = true }))
	}
	return nil
}

// checkNotCloned returns an error if a control machine with this one's identity runs at another address. The leader checks
// an agent when that announces itself.
func (s *server) checkNotCloned(ctx context.Context, addr string) error {
	if a := s.state.Addresses; s.isAgent() || addr == "" || addr == a.controlAPI() || addr == a.Control {
		return nil
	}
	other := s.describe(ctx, addr)
	if !s.isTwin(other) || other.GetStarting() && (s.started.Load() || s.id.Unverified) { // it may be outdated
		return nil
	}
	s.reportDuplicate(ctx, addr, s.advertised(0))
	return s.errDuplicate(addr)
}

// isTwin reports whether a response is from another process with this control machine's identity.
func (s *server) isTwin(other *machinev1.DescribeResponse) bool {
	return other.GetControlId() == s.id.ControlID && other.GetControlAddr() != s.state.Addresses.controlAPI()
}

// checkFormerAddr looks for the original of a control machine that has moved. If that is the only voter, each of the two is the
// leader of its own Raft log, and no other machine can choose. The process that has started later stops.
func (m *member) checkFormerAddr(ctx context.Context, local *machinev1.DescribeResponse) error {
	addr := m.current().FormerAddr
	if addr == "" || addr == m.state.Addresses.controlAPI() || local == nil || time.Since(m.formerChecked) < formerAddrInterval {
		return nil
	}
	m.formerChecked = time.Now()
	switch other := m.describe(ctx, addr); {
	case !m.isTwin(other) || other.GetLogId() != local.GetLogId() || !other.GetHasLeader() || !local.GetHasLeader():
		return nil
	case other.GetStartedUs() < local.GetStartedUs():
		m.reportDuplicate(ctx, addr, m.advertised(0))
		return m.errDuplicate(addr)
	default:
		m.reportDuplicate(ctx, m.state.Addresses.Control, peer{ControlAddr: addr}.firstAddress())
		_, _, _ = m.callDescribe(ctx, addr, &machinev1.DescribeRequest{DuplicateOf: m.advertised(0)}) // the next check repeats it
		return nil
	}
}

// reportDuplicate tells the cluster, through the control node at addr, where a duplicate of this machine has stopped.
func (s *server) reportDuplicate(ctx context.Context, addr, stopped string) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	record := &machinev1.SharedChange{Key: controlstate.DuplicatePrefix + s.id.Name, Value: []byte(stopped)}
	request := &machinev1.PutSharedRequest{Changes: []*machinev1.SharedChange{record}}
	if _, err := machinev1connect.NewMachineServiceClient(s.web, "https://"+addr).PutShared(ctx, request); err != nil {
		s.log.Warn("failed to report the duplicate to the cluster", "err", describeFailure(err))
	}
}

// mayDeclareRollback implements roles.Cell.MayDeclareRollback. If the changes that the cell lacks may be in another directory with
// the same identity, it stops the machine instead.
func (s *server) mayDeclareRollback(ctx context.Context) bool {
	ctx = context.WithoutCancel(ctx)
	peers := s.current().Peers
	views := make([]*machinev1.DescribeResponse, len(peers))
	var all sync.WaitGroup
	for i, p := range peers {
		all.Go(func() { views[i] = s.describe(ctx, p.ControlAddr) })
	}
	all.Wait()
	var refusal error
	elsewhere := slices.IndexFunc(views, func(v *machinev1.DescribeResponse) bool {
		m := recordOf(v, s.id.Name)
		return v.GetHasLeader() && m != nil && m.GetControlAddr() != s.state.Addresses.controlAPI()
	})
	switch {
	case s.AcceptOldCopy && s.onProbation():
		return true
	case s.onProbation():
		refusal = problem.Wrap(errDuplicate, problem.Invalid, "%s is an outdated copy of the data directory of machine %s, which has made "+
			"further changes elsewhere; start the machine there. Only if that directory is lost, start this one with --accept-old-copy",
			s.Data, s.id.Name)
	case elsewhere >= 0:
		refusal = s.errDuplicate(recordOf(views[elsewhere], s.id.Name).GetControlAddr())
	default:
		return true
	}
	if i := slices.IndexFunc(views, (*machinev1.DescribeResponse).GetHasLeader); i >= 0 {
		s.reportDuplicate(ctx, peers[i].ControlAddr, s.advertised(0))
	}
	s.stop(refusal)
	return false
}
