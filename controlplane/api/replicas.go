package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/node"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
	"parley/internal/topology"
)

const (
	// storesCheckTimeout covers the checks of the engines, the file store and the backup destination.
	storesCheckTimeout = 90 * time.Second
	// replicaRestartLease covers a check, a handover and a start.
	replicaRestartLease = 5 * time.Minute
)

// encodeStores validates a cell's configuration, and returns it as the cluster keeps it. key is the key of
// the cell's secrets, or empty for a new one.
func (a *Server) encodeStores(cell string, in *controlv1.CellStores, key string) ([]byte, error) {
	machine := a.n.Config.Machine
	if machine == nil || machine.ValidateStores == nil {
		return nil, problem.Field("stores", "only a cluster that runs `parley serve` can run a declared cell")
	}
	f := storesfile.File{YAML: in.GetYaml(), Files: in.GetFiles(), Key: cmp.Or(key, rand.Text()+rand.Text())}
	if err := f.CheckSize(); err != nil {
		return nil, err
	}
	if err := machine.ValidateStores(cell, f); err != nil {
		return nil, err
	}
	return json.Marshal(f)
}

// planStores returns the next version of a cell's configuration, which a replica has checked, or nil if it
// needs none.
func (a *Server) planStores(ctx context.Context, id string, in *controlv1.CellStores) (next []byte, warnings []string, err error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, nil, err
	}
	var current storesfile.File
	var replicas []state.Machine
	failed := false
	a.n.FSM.Read(func(s *state.State) {
		// The value is missing after the restore of an exported snapshot.
		_ = json.Unmarshal(s.Shared[state.StoresKey(id, s.Cells[id].StoresVersion)].Value, &current)
		_, failed = s.FailedReplica(id)
		replicas = s.ReplicasOf(id)
	})
	sameFiles := maps.EqualFunc(current.Files, in.GetFiles(), slices.Equal)
	if !failed && sameFiles && current.YAML != "" && current.YAML == in.GetYaml() {
		return nil, nil, nil
	}
	if next, err = a.encodeStores(id, in, current.Key); err != nil {
		return nil, nil, err
	}
	warnings, err = a.checkStores(ctx, a.n.Survey(ctx, replicas), next)
	return next, warnings, err
}

// checkStores has a replica check a configuration, because only the replicas need to reach the engines.
func (a *Server) checkStores(ctx context.Context, replicas node.MachineSurvey, stores []byte) (warnings []string, err error) {
	slices.SortStableFunc(replicas, func(x, y node.MachineStatus) int { return node.Prefer(x.Serves(), y.Serves()) })
	i := slices.IndexFunc(replicas, node.MachineStatus.Responds)
	if i < 0 {
		return []string{"no replica is running, so the stores were not checked against the engines"}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, storesCheckTimeout)
	defer cancel()
	request := &machinev1.CheckStoresRequest{Stores: stores}
	r, err := a.n.AgentClient(replicas[i].ControlAddr).CheckStores(ctx, request)
	switch {
	case err == nil:
		return r.GetWarnings(), nil
	case operator.KindOf(err) == problem.Invalid:
		return nil, problem.Field("stores", "nothing was changed, because replica %s cannot use them: %s", replicas[i].Name, rpcMessage(err))
	default:
		return nil, problem.Wrap(err, problem.Unavailable, "replica %s could not check the stores (%s); try again", replicas[i].Name, rpcMessage(err))
	}
}

func rpcMessage(err error) string {
	if e, ok := errors.AsType[*connect.Error](err); ok {
		return e.Message()
	}
	return err.Error()
}

// otherReplicas returns the other replicas of m's cell. One counts as ready only once the leader has seen its
// registrations, which the edges need.
func (a *Server) otherReplicas(ctx context.Context, m state.Machine) node.MachineSurvey {
	var others []state.Machine
	a.n.FSM.Read(func(s *state.State) { others = s.ReplicasOf(m.Cell) })
	survey := a.n.Survey(ctx, slices.DeleteFunc(others, func(o state.Machine) bool { return o.Name == m.Name }))
	registered := a.lead.Loads()[topology.CellID(m.Cell)].Processes
	for i, o := range survey {
		if !slices.Contains(registered, o.Name) {
			survey[i].NotReady = cmp.Or(o.NotReady, "it has not registered yet")
		}
	}
	return survey
}

// BeginRestart implements MachineService.
func (m machineAPI) BeginRestart(
	ctx context.Context, r *machinev1.BeginRestartRequest,
) (*machinev1.BeginRestartResponse, error) {
	n := m.n
	if err := n.Linearizable(); err != nil {
		return nil, err
	}
	replica, err := m.callingAgent(ctx, "")
	if err != nil || replica.Cell == "" {
		return nil, cmp.Or(err, error(problem.New(problem.Denied, "only a replica of a declared cell can ask for this")))
	}
	wait := m.whyNotRestart(ctx, replica, r.GetStoresVersion())
	if wait != "" {
		return &machinev1.BeginRestartResponse{Wait: wait}, nil
	}
	lock := state.SharedChange{Key: restartLockOf(replica), Value: []byte(replica.Name), Lease: replicaRestartLease.Microseconds()}
	if _, _, err = n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{lock}); problem.Is(err, problem.Precond) {
		return &machinev1.BeginRestartResponse{Wait: "another replica is restarting"}, nil
	} else if err != nil {
		return nil, err
	}
	if wait = m.whyNotRestart(ctx, replica, r.GetStoresVersion()); wait != "" { // the previous holder may just have failed
		lock.Delete = true
		_, _, err = n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{lock})
	}
	return &machinev1.BeginRestartResponse{Wait: wait}, err
}

// whyNotRestart returns why a replica must not restart with a version now, or "".
func (a *Server) whyNotRestart(ctx context.Context, m state.Machine, version uint64) string {
	var desired uint64
	a.n.FSM.Read(func(s *state.State) { desired = s.DesiredStoresVersion(m) })
	if version != desired && version != m.StoresVersion {
		return "the rollout has stopped or has a newer version"
	}
	for _, o := range a.otherReplicas(ctx, m) {
		if !o.Serves() {
			return "replica " + o.Name + " is not ready"
		}
	}
	return ""
}

// addReplicas adds the replicas and the state of the rollout to a cell's description.
func addReplicas(out *controlv1.Cell, s *state.State, c state.Cell, serving []string) {
	out.Replicas, out.ReadyReplicas = int32(c.Replicas), count32(serving) //nolint:gosec // the state limits it
	out.StoresVersion, out.AppliedStoresVersion = c.StoresVersion, c.AppliedStoresVersion
	if !c.Declared() {
		return
	}
	for _, m := range s.ReplicasOf(c.ID) {
		out.Machines = append(out.Machines, m.Name)
	}
	if m, failed := s.FailedReplica(c.ID); failed {
		out.StoresError = "replica " + m.Name + ": " + m.StoresError
	}
}

// addReplicaHealth adds missing replicas and unfinished rollouts to a report.
func (a *Server) addReplicaHealth(out *controlv1.GetHealthResponse) {
	loads, excused := a.lead.Loads(), a.drainedReplicas()
	a.n.FSM.Read(func(s *state.State) {
		for _, c := range state.Sorted(s.Cells, "", len(s.Cells)) {
			placed, _ := s.PlacedIn(c.ID)
			ready := len(loads[topology.CellID(c.ID)].Processes)
			if ready+excused[c.ID] < c.Replicas && (placed > 0 || s.WithDrain(c).State == state.CellActive) {
				remedy := "start the missing processes"
				if c.Declared() {
					remedy = "start its machines, or add one with a token from: parley node token --cell " + c.ID
				}
				out.Problems = append(out.Problems, fmt.Sprintf("cell %s has %d of %d replicas ready; %s", c.ID, ready, c.Replicas, remedy))
			}
			switch m, failed := s.FailedReplica(c.ID); {
			case failed:
				out.Problems = append(out.Problems, fmt.Sprintf("replica %s cannot run version %d of the stores of cell %s: %s; "+
					"correct them with: parley cell update %[3]s --stores FILE", m.Name, c.StoresVersion, c.ID, m.StoresError))
			case c.AppliedStoresVersion != 0 && c.AppliedStoresVersion != c.StoresVersion:
				out.Warnings = append(out.Warnings, fmt.Sprintf("cell %s is rolling out version %d of its stores, which needs all "+
					"replicas to be ready; see: parley cell show %[1]s", c.ID, c.StoresVersion))
			}
		}
	})
}

// drainedReplicas counts the processes of each cell that an operator has drained, and that are stopping or down.
func (a *Server) drainedReplicas() map[string]int {
	drained, counts := a.inMaintenance(), map[string]int{}
	for _, n := range a.lead.Verdicts().Nodes {
		if drained[n.Name] && (n.Stopping || n.State == state.Down) {
			counts[n.Cell]++
		}
	}
	return counts
}

// checkNotLastReplica refuses to remove the only replica that serves a cell with workspaces.
func (a *Server) checkNotLastReplica(ctx context.Context, s *state.State, m node.MachineStatus) error {
	if placed, _ := s.PlacedIn(m.Cell); m.Cell == "" || placed == 0 || !m.Serves() {
		return nil
	}
	if slices.ContainsFunc(a.otherReplicas(ctx, m.Machine), node.MachineStatus.Serves) {
		return nil
	}
	return problem.New(problem.Conflict, "%s is the only replica that serves cell %s; first add another one, or run: parley cell drain %[2]s",
		m.Name, m.Cell)
}
