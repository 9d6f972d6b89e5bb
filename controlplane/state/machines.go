package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"parley/internal/auth/machinerole"
	"parley/internal/auth/token"
	"parley/internal/problem"
)

// Entry types for the machines of a `parley serve` cluster.
const (
	JoinMachine     Type = "node.join"
	AnnounceMachine Type = "node.announce"
	StopMachine     Type = "node.stop"
	RemoveMachine   Type = "node.remove"
	CreateJoinToken Type = "join_token.create" //nolint:gosec // not a credential
	RevokeJoinToken Type = "join_token.revoke" //nolint:gosec // not a credential
	PutShared       Type = "shared.put"
	DefaultStandby  Type = "standby.default"

	JoinWithRoles     Type = "node.join_with_roles"     // a join with roles or with a scoped token
	CreateScopedToken Type = "join_token.create_scoped" //nolint:gosec // not a credential
	CreateZonalToken  Type = "join_token.create_zonal"  //nolint:gosec // not a credential
)

func machineAppliers() map[Type]applier {
	return map[Type]applier{
		JoinMachine: withBody(joinMachine), AnnounceMachine: withBody(announceMachine), StopMachine: withBody(stopMachine),
		RemoveMachine: onceReconciled(withBody(removeMachine)), CreateJoinToken: withBody(createJoinToken), RevokeJoinToken: withBody(revokeJoinToken),
		PutShared: withBody(putShared), DefaultStandby: onceReconciled(withBody(defaultStandby)),
		JoinWithRoles: withBody(joinMachine), CreateScopedToken: withBody(createJoinToken), CreateZonalToken: withBody(createJoinToken),
		DeclareCell: withBody(declareCell), ConfigureCell: withBody(updateCell),
	}
}

const (
	// MaxMachines limits the machines with a control node, because each has a copy of this state.
	MaxMachines = 16
	// MaxAgents limits the others, because the leader polls them.
	MaxAgents = 1000
)

// Machine runs a control node with an etcd, a cell with the machine's name, and an edge, or those of them
// that its roles name. A witness runs only the control node. An agent is a machine without one.
type Machine struct {
	Name    string `json:"name"`
	Region  string `json:"region"`
	Control string `json:"control"`
	Edge    string `json:"edge,omitempty"`
	Witness bool   `json:"witness,omitempty"`
	MachineReport

	Roles machinerole.Set `json:"roles,omitempty"`
	Cell  string          `json:"cell,omitempty"`  // the declared cell that it runs instead of its own
	Group string          `json:"group,omitempty"` // the ID of its join token, if that admits several machines

	Founder  bool `json:"founder,omitempty"`  // it existed before the cluster had machines
	Stopping bool `json:"stopping,omitempty"` // from a stop signal until its next start
	// JoinBy is when the leader gives up on a machine that has not announced itself yet (µs). It is 0
	// afterwards.
	JoinBy    int64  `json:"join_by,omitempty"`
	TokenID   string `json:"token_id,omitempty"` // the operator token that the join creates
	TokenHash string `json:"token_hash,omitempty"`
	Version   uint64 `json:"version"`
	Created   int64  `json:"created"`
}

// MachineReport is the part of a machine's record that can change when it restarts.
type MachineReport struct {
	Zone          string   `json:"zone,omitempty"` // release 0.3.0 drops it, so no entry's result may depend on it
	Hostname      string   `json:"hostname,omitempty"`
	Address       string   `json:"address,omitempty"` // empty if it advertises none
	EtcdAddr      string   `json:"etcd_addr,omitempty"`
	RaftAddr      string   `json:"raft_addr"`
	ControlAddr   string   `json:"control_addr"`
	CellAddrs     []string `json:"cell_addrs,omitempty"`
	Build         string   `json:"build"`
	SettingsError string   `json:"settings_error,omitempty"`

	// Only for a replica:
	ServerAddr          string `json:"server_addr,omitempty"`
	StoresVersion       uint64 `json:"stores_version,omitempty"` // that it has served with
	FailedStoresVersion uint64 `json:"failed_stores_version,omitempty"`
	StoresError         string `json:"stores_error,omitempty"`
}

func (r MachineReport) addrs() []string {
	return slices.DeleteFunc(append([]string{r.EtcdAddr, r.RaftAddr, r.ControlAddr}, r.CellAddrs...), func(a string) bool { return a == "" })
}

// Joining reports whether the machine has used a join token but has not started yet.
func (m Machine) Joining() bool { return m.JoinBy != 0 }

// Runs reports whether the machine has joined and has a role. A witness has none.
func (m Machine) Runs(role string) bool {
	return m.Name != "" && !m.Witness && !m.Joining() && m.Roles.Has(role)
}

// HasCell reports whether the machine has a cell of its own, with its name.
func (m Machine) HasCell() bool { return m.Runs(machinerole.Cell) && m.Cell == "" }

// HasEtcd reports whether the machine has an etcd to which the leader publishes.
func (m Machine) HasEtcd() bool { return m.Runs(machinerole.Control) }

// IsAgent reports whether the machine lacks a control node.
func (m Machine) IsAgent() bool { return !m.Roles.Has(machinerole.Control) }

// HasKey reports whether the machine is an agent that has joined with a public key.
func (m Machine) HasKey(public []byte) bool {
	return m.IsAgent() && m.TokenHash == HashSecret(string(public))
}

// Stateless reports whether the machine keeps no data, so that another one can replace it.
func (m Machine) Stateless() bool {
	return m.IsAgent() && (m.Cell != "" || !m.Roles.Has(machinerole.Cell))
}

// AnyStopping reports whether a machine that keeps data is stopping or has been stopped.
func (s *State) AnyStopping() bool {
	return s.countMachines(func(m Machine) bool { return m.Stopping && !m.Stateless() }) > 0
}

// IsRemovedEdge reports whether an edge belongs to a machine that was removed. Its last registration may be in
// the etcd of a machine that is still a member.
func (s *State) IsRemovedEdge(id string) bool {
	return slices.Contains(s.RemovedMachines, id) || slices.Contains(s.RemovedEdges, id)
}

func (s *State) countMachines(match func(Machine) bool) (n int) {
	for _, m := range s.Machines {
		if match(m) {
			n++
		}
	}
	return n
}

// SortedMachines returns the machines by name.
func (s *State) SortedMachines() []Machine { return Sorted(s.Machines, "", len(s.Machines)) }

// MachineOf returns the machine that runs a control node.
func (s *State) MachineOf(control string) (Machine, bool) {
	for _, m := range s.Machines {
		if m.Control == control && !m.IsAgent() {
			return m, true
		}
	}
	return Machine{}, false
}

// CellMachines returns the number of machines that can hold workspaces.
func (s *State) CellMachines() (n int) { return s.countMachines(Machine.HasCell) }

// JoinBody is the body of JoinMachine.
type JoinBody struct {
	Token   string  `json:"token"` // ID of the join token
	Machine Machine `json:"machine"`
	// Replaces names a member of the token's scaling group that is down.
	Replaces string `json:"replaces,omitempty"`
}

// joinMachine uses up a join token and reserves a name. The rest of the cluster is not affected until
// the machine announces itself.
func joinMachine(s *State, index uint64, at int64, b JoinBody) (string, error) {
	t, m := s.JoinTokens[b.Token], b.Machine
	if err := s.CheckJoinToken(t, m.TokenHash, at); err != nil {
		return "", err
	}
	earlier, replaced := s.JoinerOf(t, m.TokenHash).Name, s.Machines[b.Replaces]
	if t.Machines == 0 || replaced.Group != t.ID || earlier != "" {
		replaced = Machine{}
	}
	if err := cmp.Or(s.checkScope(t, m, cmp.Or(earlier, replaced.Name)), s.checkJoin(m, cmp.Or(earlier, replaced.Name))); err != nil {
		return "", err
	}
	for _, o := range s.SortedMachines() { // abandoned attempts of the same machine
		if o.Name == replaced.Name || o.Joining() && o.Name != earlier && (o.TokenHash == m.TokenHash || sharesAddress(o, m)) {
			s.dropMachine(o, at)
		}
	}
	if was, repeated := s.Machines[earlier]; repeated {
		was.MachineReport, was.JoinBy = m.MachineReport, m.JoinBy
		m = was
	} else {
		s.nameMachine(&m)
		m.Created = at
	}
	m.Version = index
	if t.Machines > 0 {
		m.Group = t.ID
	} else {
		t.UsedBy = m.Name
	}
	s.Machines[m.Name], s.JoinTokens[t.ID] = m, t
	if replaced.Name != "" {
		s.MayRejoin = union(s.MayRejoin, []string{replaced.Name})
		return m.Name + " " + m.Address + ", replacing " + replaced.Name, nil
	}
	return m.Name + " " + m.Address, nil
}

// checkJoin checks a joining machine against the others. name is its name from an earlier attempt, or that of
// the machine which it replaces.
func (s *State) checkJoin(m Machine, name string) error {
	const maxRegionLen = 30 // leaves room for the suffixes in nameMachine
	if err := validName("region", m.Region); err != nil || len(m.Region) > maxRegionLen {
		return problem.Field("region", "%.80q must consist of 1 to %d lowercase letters, digits and hyphens", m.Region, maxRegionLen)
	}
	if r, ok := s.Regions[m.Region]; ok && !r.OnMachines && !m.Witness {
		return problem.Field("region", "%s has an etcd cluster of its own, so machines cannot join it; choose another name", m.Region)
	}
	if was, repeated := s.Machines[name]; repeated && (was.Region != m.Region || was.Witness != m.Witness || was.Roles != m.Roles || was.Cell != m.Cell) {
		return problem.New(problem.Invalid, "this machine has begun to join as %s in region %s; "+
			"use the same --region, --roles, --cell and --witness again, or a new token", name, was.Region)
	}
	switch agents := s.countMachines(Machine.IsAgent); {
	case name != "":
	case m.IsAgent() && agents >= MaxAgents:
		return problem.New(problem.Invalid, "the cluster already has %d machines without the control role; remove one", MaxAgents)
	case !m.IsAgent() && len(s.Machines)-agents >= MaxMachines:
		return problem.New(problem.Invalid, "the cluster already has %d machines with the control role; join with --roles cell,edge", MaxMachines)
	}
	return s.checkAddresses(m, name)
}

func (s *State) checkAddresses(m Machine, name string) error {
	for _, o := range s.SortedMachines() {
		if o.Name != name && !o.Joining() && sharesAddress(o, m) {
			return problem.New(problem.Conflict, "advertise: machine %s has the address %s. If it is lost, first run `parley node remove %[1]s` on another machine. "+
				"Otherwise choose another address, or a cluster_port that differs by at least 10", o.Name, o.Address)
		}
	}
	return nil
}

func sharesAddress(a, b Machine) bool {
	return slices.ContainsFunc(a.addrs(), func(addr string) bool { return slices.Contains(b.addrs(), addr) })
}

// nameMachine assigns the first name that no machine or cell has ever had.
func (s *State) nameMachine(m *Machine) {
	prefix := m.Region + "-"
	switch {
	case m.Witness:
		prefix = "witness-"
	case m.Cell != "":
		prefix = m.Cell + "-r"
	case m.Roles == machinerole.Control:
		prefix = "control-"
	case !m.Roles.Has(machinerole.Cell):
		prefix = "edge-" + prefix
	}
	taken := map[string]bool{}
	for _, name := range s.RemovedMachines {
		taken[name] = true
	}
	for _, o := range s.Machines {
		taken[o.Name], taken[o.Control] = true, true
	}
	for _, t := range s.JoinTokens {
		taken[t.Cell] = true
	}
	for n := 1; ; n++ {
		m.Name = fmt.Sprint(prefix, n)
		_, isCell := s.Cells[m.Name]
		if _, wasCell := s.Retired[m.Name]; isCell || wasCell || taken[m.Name] {
			continue
		}
		m.Control, m.Edge = "", ""
		if !m.IsAgent() {
			m.Control = m.Name
		}
		switch {
		case m.Witness || !m.Roles.Has(machinerole.Edge):
		case m.Cell != "":
			m.Edge = "edge-" + m.Name
		case m.Roles.Has(machinerole.Cell):
			m.Edge = fmt.Sprintf("%s-edge-%d", m.Region, n)
		default:
			m.Edge = m.Name
		}
		return
	}
}

// announceMachine records a running machine. It creates the region, the cell and the operator token
// that the machine lacks. Only the first machine of a cluster needs no join.
func announceMachine(s *State, index uint64, at int64, in Machine) (string, error) {
	m, known := s.Machines[in.Name]
	if !known && (len(s.Machines) > 0 || slices.Contains(s.RemovedMachines, in.Name)) {
		return "", problem.New(problem.NotFound, "machine %.80s is not a member of the cluster", in.Name)
	}
	if !known {
		m = Machine{Name: in.Name, Region: in.Region, Control: in.Control, Edge: in.Edge, Founder: true, Created: at}
	}
	if err := cmp.Or(validName("name", m.Name), validName("region", m.Region), s.checkAddresses(in, m.Name)); err != nil {
		return "", err
	}
	if _, taken := s.hashes[m.TokenHash]; m.Joining() && !taken && !m.IsAgent() {
		s.Tokens[m.TokenID] = OperatorToken{ID: m.TokenID, Name: "machine " + m.Name, Hash: m.TokenHash, Version: index, Created: at}
		s.hashes[m.TokenHash] = m.TokenID
	}
	m.MachineReport, m.JoinBy, m.Stopping, m.Version = in.MachineReport, 0, false, index
	s.Machines[m.Name] = m
	if !m.Witness {
		s.updateMachineRegion(m.Region, index, at)
	}
	if _, ok := s.Cells[m.Name]; !ok && m.HasCell() {
		s.Cells[m.Name] = Cell{ID: m.Name, Region: m.Region, State: CellActive, Version: index, Created: at}
	}
	s.settleRollout(m.Cell)
	return strings.TrimSpace(m.Name + " " + m.Address), nil
}

// updateMachineRegion makes a region's record list the etcd of each of its machines. The list is empty in a
// region that has only agents or declared cells.
func (s *State) updateMachineRegion(id string, index uint64, at int64) {
	r, exists := s.Regions[id]
	var etcd []string
	for _, m := range s.SortedMachines() {
		if m.HasEtcd() && m.Region == id {
			etcd = append(etcd, m.EtcdAddr)
		}
	}
	if len(etcd) == 0 && !s.hasRolesIn(id) || r.OnMachines && slices.Equal(etcd, r.Etcd) {
		return
	}
	if !exists {
		r = Region{ID: id, Created: at}
	}
	r.Etcd, r.OnMachines, r.Version = etcd, true, index
	s.Regions[id] = r
}

// hasRolesIn reports whether a region has a machine with fewer roles, or a declared cell.
func (s *State) hasRolesIn(region string) bool {
	for _, c := range s.Cells {
		if c.Region == region && c.Declared() {
			return true
		}
	}
	return s.countMachines(func(m Machine) bool { return m.Region == region && m.Roles != "" && !m.Joining() }) > 0
}

// pruneMachineRegion deletes a region that nothing uses after a machine or a declared cell has left it.
func (s *State) pruneMachineRegion(id string, index uint64, at int64) {
	if s.Regions[id].OnMachines && s.regionInUse(id) == nil && !s.hasRolesIn(id) {
		delete(s.Regions, id)
	}
	s.updateMachineRegion(id, index, at)
}

func stopMachine(s *State, index uint64, _ int64, b DeleteBody) (string, error) {
	m, ok := s.Machines[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "machine %.80q not found", b.ID)
	}
	m.Stopping, m.Version = true, index
	s.Machines[m.Name] = m
	return m.Name, nil
}

// RemoveMachineBody is the body of RemoveMachine.
type RemoveMachineBody struct {
	ID            string `json:"id"`
	Expected      uint64 `json:"expected"` // version; 0 = any
	DiscardCopies bool   `json:"discard_copies,omitempty"`
	Store         string `json:"store,omitempty"` // see RemoveLostCellBody
	// MayRejoin means that the machine is removed only because it is absent from its scaling group.
	MayRejoin bool `json:"may_rejoin,omitempty"`
}

// removeMachine removes a machine with its cell, which must serve no workspace.
func removeMachine(s *State, index uint64, at int64, b RemoveMachineBody) (string, error) {
	m, ok := s.Machines[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "machine %.80q not found", b.ID)
	}
	if err := checkVersion(b.Expected, m.Version); err != nil {
		return "", err
	}
	if err := s.checkNotLastOfRole(m); err != nil {
		return "", err
	}
	if _, ok := s.Cells[m.Name]; ok && m.HasCell() {
		if err := s.checkMachineEmpty(m.Name, b.DiscardCopies); err != nil {
			return "", err
		}
		if _, err := removeLostCell(s, index, at, RemoveLostCellBody{ID: m.Name, Losses: s.LossesOf(m.Name).ID(), Store: b.Store}); err != nil {
			return "", err
		}
	}
	if s.dropMachine(m, at); b.MayRejoin {
		s.MayRejoin = union(s.MayRejoin, []string{m.Name})
	}
	s.pruneMachineRegion(m.Region, index, at)
	return m.Name, nil
}

// checkNotLastOfRole returns an error if no other machine has one of m's roles.
func (s *State) checkNotLastOfRole(m Machine) error {
	for _, role := range machinerole.All.List() {
		if m.Runs(role) && s.countMachines(func(o Machine) bool { return o.Runs(role) }) == 1 {
			what := "has the " + role + " role"
			if m.Roles == "" && role != machinerole.Control {
				what = "can serve users"
			}
			return problem.New(problem.Conflict, "%s is the only machine that %s; first add another one with `parley node token`", m.Name, what)
		}
	}
	return nil
}

func (s *State) checkMachineEmpty(name string, discardCopies bool) error {
	if served, _ := s.slugsOf(func(w Workspace) bool { return w.Cell == name }); len(served) > 0 {
		return problem.New(problem.Conflict, "%s has the primary copy of %s; first run: parley node drain %[1]s", name, formatNames("workspace", served))
	}
	retained := slugsOf(s.replicated(func(_ Workspace, r Replication) bool { f, _ := r.FormerIn(name); return f.Retained }))
	if len(retained) > 0 && !discardCopies {
		return problem.New(problem.Conflict, "%s retains a copy of %s, which may have the only record of changes that a forced failover lost; "+
			"start the machine and run `parley workspace export-lost`, or give the copies up with --discard-copies", name, formatNames("workspace", retained))
	}
	return nil
}

// dropMachine deletes a machine's record, revokes its operator token, and retires its names.
func (s *State) dropMachine(m Machine, at int64) {
	delete(s.Machines, m.Name)
	s.RemovedMachines = union(s.RemovedMachines, []string{m.Name, cmp.Or(m.Control, m.Name)})
	if m.IsAgent() && m.Edge != "" {
		s.RemovedMachines = union(s.RemovedMachines, []string{m.Edge})
	} else if m.Edge != "" { // older builds lack it, so it must not affect the names of new machines
		s.RemovedEdges = union(s.RemovedEdges, []string{m.Edge})
	}
	s.settleRollout(m.Cell)
	if t, ok := s.Tokens[m.TokenID]; ok && len(s.Tokens) > 1 {
		s.recordRevocations(token.Revocations{t.ID: false}, at)
	}
}

// keepMachines gives s, a snapshot, the machines of the running cluster, with their cells, operator
// tokens, health and shared values. A restore must not cut off a machine or readmit a removed one.
func (s *State) keepMachines(now *State, at int64) {
	s.dropSecretShared()
	maps.Copy(s.Shared, now.Shared)
	s.Health = now.Health
	if len(now.Machines) == 0 {
		return
	}
	for _, m := range s.Machines {
		if _, ok := now.Machines[m.Name]; !ok {
			delete(s.Tokens, m.TokenID)
		}
	}
	s.Machines, s.JoinTokens, s.RemovedMachines = maps.Clone(now.Machines), maps.Clone(now.JoinTokens), now.RemovedMachines
	s.RemovedEdges, s.MayRejoin = now.RemovedEdges, now.MayRejoin
	for _, m := range s.SortedMachines() {
		if t, ok := now.Tokens[m.TokenID]; ok {
			s.Tokens[t.ID] = t
		}
		c, ok := now.Cells[m.Name]
		if ok = ok && m.HasCell(); ok || m.Roles != "" {
			s.updateMachineRegion(m.Region, now.Index, at)
		}
		if _, known := s.Cells[m.Name]; ok && !known {
			s.Cells[m.Name] = c
		}
	}
	s.keepDeclarations(now, at)
}
