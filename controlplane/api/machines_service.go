package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// machineAPI implements JoinService and MachineService.
type machineAPI struct{ *Server }

func (a *Server) registerMachineServices(mux *http.ServeMux) {
	if a.n.Config.Machine == nil {
		return
	}
	const maxJoinRequest = 16 << 10
	path, join := machinev1connect.NewJoinServiceHandler(machineAPI{a}, append(a.handlerOptions(), connect.WithReadMaxBytes(maxJoinRequest))...)
	mux.Handle(path, a.forwardToLeader(withClientAddr(join)))
	path, machines := machinev1connect.NewMachineServiceHandler(machineAPI{a}, a.handlerOptions()...)
	machines = a.forwardToLeader(machines)
	// Authenticate before forwarding, because a forwarded request has this node's certificate.
	mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
		if err := authenticateMachine(r); err != nil {
			a.writeError(w, r, err)
			return
		}
		machines.ServeHTTP(w, r)
	})
	local := http.StripPrefix(node.PathLocal, a.n.Config.Machine.Local)
	mux.HandleFunc(node.PathLocal+"/", func(w http.ResponseWriter, r *http.Request) {
		if !fromControlNode(r) {
			a.writeError(w, r, problem.New(problem.Unauthentic, "a control node's certificate is required"))
			return
		}
		local.ServeHTTP(w, r)
	})
}

func machineRecord(m *machinev1.Machine) state.Machine {
	return state.Machine{
		Name: m.GetName(), Region: m.GetRegion(), Control: m.GetControlId(), Edge: m.GetEdgeId(), Witness: m.GetWitness(),
		Hostname: m.GetHostname(), Address: m.GetAddress(), EtcdAddr: m.GetEtcdAddr(), RaftAddr: m.GetRaftAddr(), ControlAddr: m.GetControlAddr(),
		CellAddrs: m.GetCellAddrs(), Build: m.GetBuild(), SettingsError: m.GetSettingsError(),
		ServerAddr: m.GetServerAddr(), StoresVersion: m.GetStoresVersion(), FailedStoresVersion: m.GetFailedStoresVersion(),
		StoresError: m.GetStoresError(), Zone: m.GetZone(),
	}
}

// joinerRecord is machineRecord for a machine that asks for roles and a cell.
func joinerRecord(m *machinev1.Machine) (row state.Machine, err error) {
	row = machineRecord(m)
	row.Cell = m.GetCell()
	row.Roles, err = machinerole.Parse(m.GetRoles())
	return row, err
}

func machineProto(m state.Machine) *machinev1.Machine {
	return &machinev1.Machine{
		Name: m.Name, Region: m.Region, ControlId: m.Control, EdgeId: m.Edge, Witness: m.Witness, Hostname: m.Hostname, Address: m.Address,
		EtcdAddr: m.EtcdAddr, RaftAddr: m.RaftAddr, ControlAddr: m.ControlAddr, CellAddrs: m.CellAddrs, Build: m.Build, SettingsError: m.SettingsError,
		Joining: m.Joining(), Stopping: m.Stopping, Roles: m.Roles.List(), Cell: m.Cell, ServerAddr: m.ServerAddr,
		StoresVersion: m.StoresVersion, FailedStoresVersion: m.FailedStoresVersion, StoresError: m.StoresError, Zone: m.Zone,
	}
}

// Announce implements MachineService. It waits briefly until the machine's etcd has the current routes,
// so that its edge does not start with those from before a failover.
func (m machineAPI) Announce(ctx context.Context, r *machinev1.AnnounceRequest) (*machinev1.AnnounceResponse, error) {
	const publishTimeout, pollInterval = 5 * time.Second, 20 * time.Millisecond
	row := machineRecord(r.GetMachine())
	if err := m.n.Linearizable(); err != nil {
		return nil, err
	}
	if _, err := m.callingAgent(ctx, cmp.Or(row.Name, "?")); err != nil {
		return nil, err
	}
	index, moved, err := m.recordAnnouncement(ctx, row)
	if err != nil {
		return nil, err
	}
	m.n.FSM.Read(func(s *state.State) { row = s.Machines[row.Name] })
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	for row.HasEtcd() && m.lead.PublishedIndexes()[row.RegistryKey()] < index && m.checkReconciled() == nil {
		if sleep.For(ctx, pollInterval) != nil {
			break
		}
	}
	c := m.lead.RecordedCheckpoint(row.Name)
	return &machinev1.AnnounceResponse{CheckpointStore: c.Store, CheckpointRun: c.Run, CheckpointSeq: c.Seq, Moved: moved}, nil
}

// recordAnnouncement stores a machine's report. Of two copies that announce new addresses, the second one sees the first.
func (m machineAPI) recordAnnouncement(ctx context.Context, row state.Machine) (index uint64, moved bool, err error) {
	lock, _ := m.announcing.LoadOrStore(row.Name, new(sync.Mutex))
	lock.(*sync.Mutex).Lock()
	defer lock.(*sync.Mutex).Unlock()
	var recorded state.Machine
	m.n.FSM.Read(func(s *state.State) {
		recorded = s.Machines[row.Name]
		moved = len(s.Machines) > 1 && recorded.Name != "" && recorded.ControlAddr != row.ControlAddr
	})
	if moved {
		if err := m.checkSoleProcess(ctx, recorded, row); err != nil {
			return 0, moved, err
		}
	}
	_, index, err = m.n.Propose(state.AnnounceMachine, node.CallerInfo{Actor: "machine " + row.Name}, row)
	return index, moved, err
}

// Describe implements MachineService.
func (m machineAPI) Describe(ctx context.Context, r *machinev1.DescribeRequest) (*machinev1.DescribeResponse, error) {
	if name := requestHeader(ctx).Get(headerRemoved); name != "" {
		out := &machinev1.DescribeResponse{}
		m.n.FSM.Read(func(s *state.State) {
			out.Removed = slices.DeleteFunc(slices.Clone(s.RemovedMachines), func(removed string) bool {
				return removed != name && requestHeader(ctx).Get(headerAgent) != "" // anyone can claim to be a removed agent
			})
			out.MayRejoin = slices.Contains(s.MayRejoin, name)
		})
		return out, nil
	}
	local := m.n.Local.Cluster()
	out := &machinev1.DescribeResponse{
		ControlId: m.n.Config.ID, LogId: local.LogID, ReplacesLogId: local.Replaces, HasLeader: m.n.CheckMachineHasLeader() == nil,
		Authorities: m.n.Deps.Identity.CAPEM(), StartedUs: m.n.StartedAt().UnixMicro(), ControlAddr: m.n.Config.APIAddr,
	}
	var agent state.Machine
	m.n.FSM.Read(func(s *state.State) {
		agent = s.Machines[requestHeader(ctx).Get(headerAgent)]
		describeMembers(out, s, requestHeader(ctx).Get(headerAgent))
		describeRevocations(out, s, r.GetRevocationsVersion())
		out.CutOff = cutOffMachines(s)
		for key, v := range s.Shared {
			if strings.HasPrefix(key, settingsPrefix) {
				out.SettingsVersion = max(out.GetSettingsVersion(), v.Version)
			}
		}
	})
	own := m.n.Config.Machine
	if out.Starting = own.Started != nil && !own.Started(); own.CanWrite != nil && !own.CanWrite() {
		setResponseHeader(ctx, machinerole.HeaderCannotWrite, "1")
	}
	if addr := r.GetDuplicateOf(); addr != "" && own.Duplicate != nil && requestHeader(ctx).Get(headerAgent) == "" {
		own.Duplicate(addr)
	}
	var err error
	out.Certificates, err = m.renewCertificates(agent, r, out.GetAuthorities())
	return out, err
}

// describeMembers adds the machines to a response. An agent polls it, and so gets only the control nodes, itself
// and the replicas of its cell.
func describeMembers(out *machinev1.DescribeResponse, s *state.State, agent string) {
	self, member := s.Machines[agent]
	switch {
	case agent == "":
		out.Removed, out.Settled = s.RemovedMachines, isSettled(s)
	case !member:
		return
	case self.Cell != "":
		out.StoresVersion = s.DesiredStoresVersion(self)
	}
	for _, m := range s.Machines {
		if agent == "" || !m.IsAgent() || m.Name == agent || m.Cell != "" && m.Cell == self.Cell {
			out.Machines = append(out.Machines, machineProto(m))
		}
	}
	slices.SortFunc(out.GetMachines(), func(a, b *machinev1.Machine) int { return strings.Compare(a.GetName(), b.GetName()) })
}

// isSettled reports whether the restart of a machine would interrupt nothing.
func isSettled(s *state.State) bool {
	for _, r := range s.Replication {
		if r.Standby.Cell != "" && !r.Standby.Ready() {
			return false
		}
	}
	return s.Initialised() && !s.AnyStopping() && !slices.ContainsFunc(s.SortedMachines(), state.Machine.Joining)
}

// Recover implements MachineService.
func (m machineAPI) Recover(ctx context.Context, r *machinev1.RecoverRequest) (*machinev1.RecoverResponse, error) {
	n := m.n
	if n.CheckMachineHasLeader() == nil {
		return nil, problem.New(problem.Conflict, "the cluster has not lost its quorum")
	}
	if err := n.CheckRecoveryNeeded(ctx, n.Members(), n.Local.Cluster(), n.LastEntry()); err != nil {
		return nil, err
	}
	if !r.GetDryRun() {
		n.Config.Machine.Recover()
	}
	return &machinev1.RecoverResponse{}, nil
}

// GetShared implements MachineService.
func (m machineAPI) GetShared(ctx context.Context, r *machinev1.GetSharedRequest) (*machinev1.GetSharedResponse, error) {
	if err := m.n.Linearizable(); err != nil {
		return nil, err
	}
	agent, err := m.callingAgent(ctx, "")
	if err != nil {
		return nil, err
	}
	return &machinev1.GetSharedResponse{Values: visibleTo(agent, m.n.SharedValues(r.GetPrefix()))}, nil
}

// PutShared implements MachineService. It audits changes of the settings.
func (m machineAPI) PutShared(ctx context.Context, r *machinev1.PutSharedRequest) (*machinev1.PutSharedResponse, error) {
	agent, err := m.callingAgent(ctx, "")
	if err != nil {
		return nil, err
	}
	var who node.CallerInfo
	var changes []state.SharedChange
	for _, c := range r.GetChanges() {
		if agent.IsAgent() && !agentMayWrite(agent, c.GetKey()) {
			return nil, problem.New(problem.Denied, "a machine without the control role cannot change %.80q", c.GetKey())
		}
		changes = append(changes, state.SharedChange{Key: c.GetKey(), Value: c.GetValue(), Delete: c.GetDelete(), Expected: c.ExpectedVersion, Lease: c.GetLeaseUs()}) //nolint:protogetter // getters cannot distinguish unset from zero
		if strings.HasPrefix(c.GetKey(), settingsPrefix) {
			who.Actor = "machine " + r.GetMachine()
		}
	}
	_, index, err := m.n.Propose(state.PutShared, who, changes)
	if err != nil {
		return nil, err
	}
	return &machinev1.PutSharedResponse{Version: index}, nil
}
