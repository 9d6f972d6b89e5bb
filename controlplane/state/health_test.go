package state_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"parley/controlplane/state"
)

func healthNote(changes ...state.HealthChange) state.NoteBody {
	return state.NoteBody{Health: &state.HealthBody{Changes: changes}}
}

func (p protected) eventKinds() (kinds []string) {
	for _, e := range p.Health.Events {
		kinds = append(kinds, e.Kind)
	}
	return kinds
}

func TestHealth_RecordsEachChangeOnce(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "u")
	slow := state.HealthChange{Kind: state.EventVerdict, Target: "a", Cell: "a", State: state.Degraded, Cause: "disk", Slow: true}
	evacuate := state.HealthChange{Kind: state.EventEvacuation, Target: "a", Cell: "a", Cause: "disk"}
	for range 2 { // the leader repeats a round whose outcome it has not seen yet
		p.do(state.Note, healthNote(slow, evacuate))
	}
	p.do(state.Note, healthNote(state.HealthChange{Kind: state.EventEvacuation, Target: "u", Cell: "u"}))
	if !p.CellEvacuated("a") || p.CellEvacuated("u") {
		t.Errorf("evacuations: %+v", p.Health.Drains)
	}
	p.do(state.Failover, state.FailoverBody{From: "a", To: "u", Why: "it is slow"})
	failover := p.Health.Events[2]
	p.do(state.Note, state.NoteBody{Health: &state.HealthBody{Waits: map[uint64]map[string]int64{failover.ID: {w1: 1500}}}})
	if e := p.Health.Events[2]; e.To != "u" || !slices.Equal(e.Workspaces, []string{w1}) || e.Waits[w1] != 1500 || e.Evidence[0] != "it is slow" {
		t.Errorf("the failover's event: %+v", e)
	}
	healthy := state.HealthChange{Kind: state.EventVerdict, Target: "a", State: state.Healthy}
	p.do(state.Note, healthNote(healthy, state.HealthChange{Kind: state.EventReturn, Target: "a"}))
	p.do(state.Note, healthNote(evacuate))
	want := []string{"verdict", "evacuation", "failover", "verdict", "return", "evacuation"}
	if got := p.eventKinds(); !slices.Equal(got, want) || p.Health.Drains["evacuation a"].Recurrences != 1 {
		t.Errorf("events %q, want %q; evacuations: %+v", got, want, p.Health.Drains)
	}
}

func TestHealth_AnEvacuatedReplicaNamesTheWorkspacesThatStay(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	p.ready(w1, "u")
	p.do(state.Note, healthNote(state.HealthChange{Kind: state.EventEvacuation, Target: "a-r1", Cell: "a", Stay: true}))
	if !p.Health.IsEvacuated("a-r1") || p.CellEvacuated("a") || !slices.Contains(p.Health.Events[0].Workspaces, w1) {
		t.Errorf("health: %+v", p.Health)
	}
}

func TestHealth_APauseOverridesTheLeaderAndNeedsANewSnapshotVersion(t *testing.T) {
	t.Parallel()
	p := newProtected(t)
	hasVersion := func(v int) bool { return bytes.HasPrefix(saved(t, p.State), fmt.Appendf(nil, `{"v":%d,`, v)) }
	evacuate := healthNote(state.HealthChange{Kind: state.EventEvacuation, Target: "a", Cell: "a"})
	if p.do(state.Note, evacuate); !hasVersion(10) {
		t.Error("0.3.0 cannot read a snapshot with an evacuation")
	}
	p.refuses("one line", state.PauseEvacuation, state.PauseBody{Paused: true, Reason: "a\nb"})
	p.do(state.PauseEvacuation, state.PauseBody{Paused: true, Actor: "ann"})
	if p.do(state.Note, evacuate); p.CellEvacuated("a") || !hasVersion(state.SnapshotVersion) {
		t.Errorf("during a pause: %+v", p.Health)
	}
	p.do(state.PauseEvacuation, state.PauseBody{Actor: "ann"})
	if got, want := p.eventKinds(), []string{"evacuation", "pause", "return", "resume"}; !slices.Equal(got, want) || !hasVersion(10) {
		t.Errorf("events %q, want %q", got, want)
	}
}

func TestHealth_KeepsOnlyTheLatestEvents(t *testing.T) {
	t.Parallel()
	s := begun(t)
	for i := range state.EventsMax {
		down := state.HealthChange{Kind: state.EventVerdict, Target: fmt.Sprint("m", i), State: state.Down}
		applyNext(t, s, state.Note, healthNote(down, state.HealthChange{Kind: state.EventVerdict, Target: down.Target, State: state.Healthy}))
	}
	events := s.Health.Events
	if len(events) != state.EventsMax || events[0].Target != fmt.Sprint("m", state.EventsMax/2) {
		t.Fatalf("%d events, from %+v", len(events), events[0])
	}
	for i := 1; i < len(events); i++ {
		if events[i].ID <= events[i-1].ID {
			t.Fatalf("event %d follows event %d", events[i].ID, events[i-1].ID)
		}
	}
}
