package state_test

import (
	"slices"
	"strings"
	"testing"

	"parley/controlplane/state"
)

func machineAt(ip string) state.Machine {
	return state.Machine{
		Region: "eu", TokenID: "O" + ip, TokenHash: "hash of " + ip, JoinBy: 1,
		Address: ip + ":0", EtcdAddr: ip + ":0", RaftAddr: ip + ":4", ControlAddr: ip + ":3",
	}
}

// newMachines returns a state in which cell a, with workspace w1, belongs to the first machine.
func newMachines(t *testing.T) restoring {
	t.Helper()
	s, first := newRestoring(t), machineAt("10.0.0.1")
	first.Name, first.Control = "a", "control-1"
	s.must(state.AnnounceMachine, first)
	return s
}

func (s restoring) joinToken(id string, expires int64) string {
	s.t.Helper()
	s.must(state.CreateJoinToken, state.JoinToken{ID: id, Hash: id, Expires: at(expires).UnixMicro()})
	return id
}

func (s restoring) addMachine(ip string) string {
	s.t.Helper()
	m := machineAt(ip)
	s.must(state.JoinMachine, state.JoinBody{Token: s.joinToken(ip, 1), Machine: m})
	m.Name = s.JoinTokens[ip].UsedBy
	s.must(state.AnnounceMachine, m)
	return m.Name
}

func TestMachines_JoinUsesATokenOnce(t *testing.T) {
	t.Parallel()
	s, second := newMachines(t), machineAt("10.0.0.2")
	s.refuses("does not know this token", state.JoinMachine, state.JoinBody{Token: "J0", Machine: second})
	s.refuses("expired at", state.JoinMachine, state.JoinBody{Token: s.joinToken("J1", 0), Machine: second})
	token := s.joinToken("J2", 1)
	s.refuses("machine a has the address", state.JoinMachine, state.JoinBody{Token: token, Machine: machineAt("10.0.0.1")})
	s.must(state.JoinMachine, state.JoinBody{Token: token, Machine: second})
	s.must(state.JoinMachine, state.JoinBody{Token: token, Machine: second}) // the response was lost
	s.refuses("already used by machine eu-1", state.JoinMachine, state.JoinBody{Token: token, Machine: machineAt("10.0.0.3")})
	if _, hasCell := s.Cells["eu-1"]; hasCell || len(s.Tokens) != 1 || len(s.Registries()) != 1 {
		t.Error("a machine that has not started has changed the cluster")
	}

	s.must(state.JoinMachine, state.JoinBody{Token: s.joinToken("J3", 1), Machine: second}) // it starts over
	second.Name = "eu-1"
	s.refuses("not a member", state.AnnounceMachine, second)
	second.Name = "eu-2"
	s.must(state.AnnounceMachine, second)
	s.refuses("already used", state.JoinMachine, state.JoinBody{Token: "J3", Machine: second})
	if got := s.Registries(); len(got) != 2 || got[0].Key != "eu" || got[1].Key != "eu/eu-2" || !slices.Equal(got[1].Etcd, []string{"10.0.0.2:0"}) {
		t.Errorf("got the registries %+v", got)
	}
}

func TestMachines_ATokenStopsLeadingToTheCluster(t *testing.T) {
	t.Parallel()
	s, pins := newMachines(t), []string{"new", "old"}
	for want, token := range map[string]state.JoinToken{
		"":                            {Pin: "old", Addrs: []string{"10.0.0.9:3", "10.0.0.1:3"}},
		"no control machine is left":  {Pin: "new", Addrs: []string{"10.0.0.9:3"}},
		"the CA has been rotated too": {Pin: "older", Addrs: []string{"10.0.0.1:3"}},
	} {
		token.Expires = 2
		if got := s.JoinTokenProblem(token, pins, 1); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v: got %q", token, got)
		}
	}
	if got := s.JoinTokenProblem(state.JoinToken{Expires: 2}, pins, 1); got != "" {
		t.Errorf("a token of release 0.3.0: got %q", got)
	}
}

func TestMachines_DefaultStandbyKeepsAnOperatorsChoice(t *testing.T) {
	t.Parallel()
	s := newMachines(t)
	s.must(state.CreateWorkspace, workspace(w2, "two", "a", ""))
	s.must(state.Activate, state.ActivateBody{ID: w2, Epoch: 1})
	if got := s.NeedDefaultStandby(10); got != nil {
		t.Errorf("one machine: got %v", got)
	}
	second := s.addMachine("10.0.0.2")
	planned := state.DefaultStandbyBody{Workspaces: s.NeedDefaultStandby(10)}
	s.must(state.SetStandby, state.SetStandbyBody{Changes: []state.StandbyChange{{ID: w2}}})
	s.must(state.DefaultStandby, planned)
	if one, two := s.Replication[w1].Policy, s.Replication[w2].Policy; !one.Default || one.Mode != state.StandbyAuto || two.Mode != state.StandbyNone {
		t.Errorf("got the policies %+v and %+v", one, two)
	}

	s.refuses("first run: parley node drain a", state.RemoveMachine, state.RemoveMachineBody{ID: "a"})
	s.refuses("parley node remove", state.DeleteCell, state.DeleteBody{ID: second})
	s.must(state.RemoveMachine, state.RemoveMachineBody{ID: second})
	s.refuses("only machine", state.RemoveMachine, state.RemoveMachineBody{ID: "a"})
	s.must(state.DefaultStandby, state.DefaultStandbyBody{Workspaces: s.NeedDefaultStandby(10)})
	if s.Replication[w1].Policy.Mode != state.StandbyNone || !s.StandbyIsDefault(w1) || len(s.Tokens) != 1 {
		t.Errorf("after the removal: got %+v and the tokens %v", s.Replication[w1].Policy, s.Tokens)
	}
	if name := s.addMachine("10.0.0.9"); name == second {
		t.Errorf("the name %s was reused", name)
	}
}

func TestMachines_RestoreKeepsTheRunningMachines(t *testing.T) {
	t.Parallel()
	s := newMachines(t)
	removed := s.addMachine("10.0.0.2")
	s.must(state.PutShared, []state.SharedChange{{Key: "password", Value: []byte("secret")}})
	then := s.WithoutSeeds(func(state.SigningKey) []byte { return make([]byte, 32) })
	if len(then.Shared) != 0 {
		t.Error("an exported snapshot has the shared values")
	}
	added := s.addMachine("10.0.0.3")
	s.must(state.RemoveMachine, state.RemoveMachineBody{ID: removed, Store: "S1"})
	then.PrepareRestore(s.State, "O1", at(0).UnixMicro())
	then = reloaded(t, then)
	_, removedToken := then.Tokens["O10.0.0.2"]
	if _, addedToken := then.Tokens["O10.0.0.3"]; removedToken || !addedToken || then.Cells[removed].ID != "" || then.Cells[added].ID == "" || len(then.Shared) != 1 {
		t.Errorf("got the machines %v, the cells %v and the tokens %v", then.Machines, then.Cells, then.Tokens)
	}
}

func TestShared_ChecksVersionsLocksAndSize(t *testing.T) {
	t.Parallel()
	s := newMachines(t)
	version := s.must(state.PutShared, []state.SharedChange{{Key: "k", Value: []byte("1"), Expected: new(uint64)}, {Key: "lock", Value: []byte("a"), Lease: 10}})
	s.refuses("was modified", state.PutShared, []state.SharedChange{{Key: "other"}, {Key: "k", Expected: new(uint64)}})
	s.refuses("held by a", state.PutShared, []state.SharedChange{{Key: "lock", Value: []byte("b"), Delete: true}})
	s.refuses("would exceed", state.PutShared, []state.SharedChange{{Key: "k", Value: make([]byte, 2<<20), Expected: &version}})
	late := entry(t, state.PutShared, []state.SharedChange{{Key: "lock", Value: []byte("b"), Lease: 10}})
	late.At += 10
	if err := s.Apply(s.Index+1, late); err != nil {
		t.Errorf("an expired lock: %v", err)
	}
}
