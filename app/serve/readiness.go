package serve

import (
	"cmp"
	"context"
	"errors"
	"time"

	"parley/cell/copies/standby"
	"parley/internal/auth/machinerole"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/transport/pathmtu"
)

// readinessInterval is how often a machine checks whether a load balancer should send it users.
const readinessInterval = time.Second

// checkFit returns the reason why this machine steps aside, if any.
func (s *server) checkFit() error { return *cmp.Or(s.unfit.Load(), new(error)) }

func (s *server) checkReady() error { return errors.Join(s.checkFit(), s.monitor.Ready()) }

// canWrite implements node.MachineConfig.CanWrite.
func (s *server) canWrite() bool {
	cell := s.runningCell.Load()
	return cell != nil && cell.Report().Unwritable == ""
}

// runReadiness updates the reason why this machine steps aside until ctx is done.
func (s *server) runReadiness(ctx context.Context, ready func()) error {
	s.peerSeen.Store(new(time.Now()))
	ready()
	for sleep.For(ctx, readinessInterval) == nil {
		why := s.whyUnfit(ctx)
		if was := s.unfit.Swap(&why); why != nil && (was == nil || *was == nil) && ctx.Err() == nil {
			s.log.Error("this machine fails its readiness check", "reason", problem.Show(why))
		}
	}
	return nil
}

// whyUnfit returns an error if users would be better served by another machine.
func (s *server) whyUnfit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, standby.LeaseDuration/2)
	defer cancel()
	cell, lost := s.runningCell.Load(), s.addressLost.Load()
	switch {
	case lost != nil:
		return *lost
	case s.cutOff.Load():
		return problem.New(problem.Unavailable, "this machine exchanges nothing with the others over UDP; %s", pathmtu.Advice)
	case s.cellEvacuated.Load() && !s.runs(machinerole.Edge): // an edge is told separately, because the last one must stay
		return problem.New(problem.Unavailable, "this machine is drained, or evacuated because it was slow; see: parley status")
	case s.isAgent() && (cell == nil || s.replica != nil): // it serves without the control plane, and has no data
		return nil
	case s.isAgent():
		return cell.CheckWritable()
	case len(s.current().Peers) == 0 || cell == nil:
		s.peerSeen.Store(new(time.Now())) // a first peer gets time to respond
		return s.checkNotWiped(ctx)
	}
	if seen := s.writerSeen.Load(); seen != nil && time.Since(*seen) < standby.LeaseDuration/2+time.Duration(len(s.current().Peers))*memberInterval {
		if err := cell.CheckWritable(); err != nil { // if all disks are full, users can still read
			return err
		}
	}
	if time.Since(*s.peerSeen.Load()) < standby.LeaseDuration {
		return nil
	}
	if alone, _ := cell.WritesAlone(ctx); alone { // after an error it cannot
		return nil
	}
	return problem.New(problem.Unavailable, "this machine reaches no other one, or they cannot reach it, and it can complete no write by itself")
}

// expectation is another cluster's claim that this machine should be its member.
type expectation struct {
	machine string
	at      time.Time
}

// checkNotWiped returns an error if this machine has formed a new cluster in the place of another one's member. The
// claim is not authenticated, so it counts only while nobody uses this machine.
func (s *server) checkNotWiped(ctx context.Context) error {
	const claimTTL = 30 * time.Second
	claim := s.expected.Load()
	if claim == nil || time.Since(claim.at) > claimTTL {
		return nil
	}
	if inUse, err := s.hasWorkspaces(ctx); inUse && err == nil {
		return nil
	}
	return problem.New(problem.Unavailable, "this machine has no data, but another cluster expects its machine %.80q here; if it was wiped, stop it, run `parley node remove` "+
		"on another machine, and join with an empty data directory and a new token", claim.machine)
}
