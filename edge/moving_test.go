package edge_test

import (
	"slices"
	"testing"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// Recently active sessions fail over first, because hundreds of sessions reach the new gateway
// together and most of them are idle.
func TestRehome_ActiveSessionsFailOverFirst(t *testing.T) {
	w := newWorld(t)
	g1 := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	users := []topology.UserID{"U1", "U2", "U3", "U4"}
	sockets := map[topology.UserID]*socket{}
	for i, u := range users {
		s, o := w.open(t, e, g1, u)
		sockets[u] = s
		ch := topology.ChannelID("C-" + u)
		g1.say(frame.LaneOf(string(ch)),
			frame.GroupOpen{Group: frame.GroupID(i + 1), Workspace: "W1", Channel: ch, Rev: 10},
			frame.Join{Group: frame.GroupID(i + 1), Rev: 10, Sessions: []topology.SessionID{o.Session}})
	}
	want := []topology.UserID{"U2", "U4", "U1", "U3"}
	for _, u := range slices.Backward(want) {
		i := slices.Index(users, u)
		g1.say(frame.LaneOf("C-"+string(u)), frame.GroupFrame{Group: frame.GroupID(i + 1), From: 11, To: 11, Payload: event(11)})
		sockets[u].message(11)
	}
	g2 := w.gateway(t, "gw-2", "eu-1")
	w.unlist("gw-1")
	g1.stop()
	var got []topology.UserID
	for _, o := range await[frame.Open](g2, len(users)) {
		got = append(got, o.User)
	}
	if !slices.Equal(got, want) {
		t.Errorf("opened %v, want %v", got, want)
	}
}

// A gateway with a stolen certificate must not be able to redirect other cells' users.
func TestMoved_IsAcceptedOnlyFromTheWorkspacesCell(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.table.Prefer(topology.Route{Workspace: "W1", Cell: "eu-9", Epoch: 2})
	other := w.gateway(t, "gw-9", "eu-9")
	g1 := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, _ := w.open(t, e, other, "U1")
	other.say(frame.Control, frame.Moved{Workspace: "W1", Epoch: 3, Cell: "eu-1"})
	await[frame.Open](g1, 1)
	// The edge accepts Moved for the unknown workspace W2. Once that route appears, the preceding
	// frame for W1 has been processed too.
	other.say(frame.Control, frame.Moved{Workspace: "W1", Epoch: 99}, frame.Moved{Workspace: "W2", Epoch: 1})
	for known := false; !known; {
		changed := w.table.Changed()
		if _, known = w.table.Route("W2"); known {
			break
		}
		select {
		case <-changed:
		case <-time.After(patience):
			t.Fatal("timed out waiting for the route to W2")
		}
	}
	s.quiet()
	if r, _ := w.table.Route("W1"); r.Cell != "eu-1" || r.Epoch != 3 {
		t.Errorf("the edge accepted Moved from a cell that does not own the workspace: %v", r)
	}
}

// The edge connects to the target cell before cutover, and sessions stay on the source cell until
// then.
func TestMoving_ConnectsToTheTargetBeforeCutover(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.table.Prefer(topology.Route{Workspace: "W2", Cell: "eu-3", Epoch: 1})
	g1, g2, g3 := w.gateway(t, "gw-1", "eu-1"), w.gateway(t, "gw-2", "eu-2"), w.gateway(t, "gw-3", "eu-3")
	e := w.edge(t)
	s, _ := w.open(t, e, g1, "U1")
	g1.say(frame.Control, frame.Moving{Workspace: "W2", Cell: "eu-3"}, frame.Moving{Workspace: "W1", Cell: "eu-2"})
	linked := func(g *fake) int {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.linked
	}
	for began := time.Now(); linked(g2) == 0; <-time.After(10 * time.Millisecond) {
		if time.Since(began) > patience {
			t.Fatal("timed out waiting for a link to the target cell")
		}
	}
	s.quiet()
	if linked(g3) > 0 {
		t.Error("the edge accepted Moving from a cell that does not own the workspace")
	}
	g1.say(frame.Control, frame.Moved{Workspace: "W1", Epoch: 2, Cell: "eu-2"})
	await[frame.Open](g2, 1)
	if n := linked(g2); n != 1 {
		t.Errorf("opened %d links, want 1", n)
	}
}
