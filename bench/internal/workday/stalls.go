package workday

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"parley/bench/internal/launch"
	"parley/internal/problem"
	"parley/internal/server/faults"
	"parley/internal/testkit/testcluster"
)

// Target selects the machine that a gray failure hits.
type Target string

// The targets.
const (
	Primary Target = "primary" // the machine with the most primaries
	Standby Target = "standby" // of those without a primary, the machine with the most standbys
)

// Stalled describes a gray failure that has ended.
type Stalled struct {
	Began, Ended time.Time
	Description  string
}

// machineRoles is an element of `parley node list`.
type machineRoles struct {
	Name                 string
	ControlID            string `json:"control_id"`
	Leader               bool
	Workspaces, Standbys int
}

// Stall makes a machine stall again and again for a period, in the rhythm of a seed.
func (s *Site) Stall(ctx context.Context, e Event, target Target, seed uint64, period time.Duration, g *Generator) (Stalled, error) {
	machine, roles, err := s.choose(ctx, target)
	if err != nil {
		return Stalled{}, err
	}
	n, stalls := s.nodes[machine], faults.NewStalls(seed)
	stall, resume := func() error { return n.Signal(syscall.SIGSTOP) }, n.Continue
	if e == SlowDisk {
		stall, resume = s.disks[machine].Freeze, s.disks[machine].Thaw
	}
	out := Stalled{Began: time.Now(), Description: fmt.Sprintf("seed %d: %s on a machine with %d primaries and %d standbys",
		seed, stalls, roles.Workspaces, roles.Standbys)}
	if roles.Leader {
		out.Description += ", which was the Raft leader"
	}
	g.EdgeStopping(machine, false)
	lasting, cancel := context.WithTimeout(ctx, period)
	defer cancel()
	err = stalls.Run(lasting, stall, resume)
	out.Ended = time.Now()
	return out, cmp.Or(ctx.Err(), launch.Unavailable(errors.Join(err, n.Alive())))
}

// PlaceLeader makes the target's machine the Raft leader, or else another one.
func (s *Site) PlaceLeader(ctx context.Context, target Target, onTarget bool) error {
	_, roles, err := s.choose(ctx, target)
	if err != nil || roles.Leader == onTarget {
		return err
	}
	args := []string{"raft", "transfer-leader"}
	if onTarget {
		args = append(args, "--to", roles.ControlID)
	}
	return s.operatorOn(s.operator).Run(ctx, statusTimeout, args...)
}

// choose returns the index and the roles of the target's machine.
func (s *Site) choose(ctx context.Context, target Target) (int, machineRoles, error) {
	var list struct{ Nodes []machineRoles }
	if err := s.operatorOn(s.operator).JSON(ctx, statusTimeout, &list, "node", "list"); err != nil {
		return 0, machineRoles{}, err
	}
	copies := func(m machineRoles) int {
		switch {
		case target == Primary:
			return m.Workspaces
		case m.Workspaces == 0:
			return m.Standbys
		default:
			return 0
		}
	}
	var best machineRoles
	for _, m := range list.Nodes {
		if copies(m) > copies(best) {
			best = m
		}
	}
	machine := slices.IndexFunc(s.nodes, func(n *testcluster.Node) bool {
		name, err := n.MachineName()
		return err == nil && name == best.Name
	})
	if machine < 0 {
		return 0, best, problem.New(problem.Internal, "no machine has only the role of a %s: %+v", target, list.Nodes)
	}
	return machine, best, nil
}

// mountDisks gives each machine a disk that can stall. The roles are known only once the machines run.
func (s *Site) mountDisks(ctx context.Context) error {
	for _, n := range s.nodes {
		disk, err := testcluster.MountDisk(ctx, n.DataDir)
		if err != nil {
			return launch.Unavailable(err)
		}
		s.disks = append(s.disks, disk)
	}
	return nil
}
