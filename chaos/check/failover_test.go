package check_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/chaos/check"
	"parley/chaos/history"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// failoverHistory generates a valid history in which every user posts, the workspace fails over from eu-1
// to us-2, and every user posts again. beforeFailover runs last on the old primary, and afterFailover
// runs while it can still write.
func failoverHistory(beforeFailover, afterFailover func(g *good)) []history.Record {
	g := newGood(1)
	postAll := func() {
		for _, r := range g.channels {
			for _, c := range g.people {
				if r.members[c] {
					g.post(c, r, history.OK)
				}
			}
		}
	}
	for _, c := range g.people {
		g.add(history.Record{Kind: history.Client, Client: c.name, Workspace: c.home, User: c.user, Role: c.role})
		g.connect(c)
	}
	postAll()
	g.markRead(g.people[0], g.channels[0])
	g.at += 10_000_000
	beforeFailover(g)
	g.add(history.Record{Kind: history.Failover, Workspace: here, Cell: "eu-1", SinceUS: g.at, UntilUS: g.at})
	afterFailover(g)
	promoted := len(g.out)
	for _, r := range g.channels[:3] {
		r.cell, r.server = "us-2", "us-2-cs-1"
	}
	postAll()
	for i, r := range g.out[promoted:] {
		if r.Cell == "us-2" {
			g.out[promoted+i].Epoch = 7
		}
	}
	g.add(history.Record{Kind: history.End})
	g.conclude()
	return g.out
}

// violations returns the first violation of each check that fails.
func violations(t *testing.T, rs []history.Record, o check.Options) map[string]string {
	t.Helper()
	run, err := check.Load(write(t, rs))
	if err != nil {
		t.Fatal(err)
	}
	o.Key = key
	out := map[string]string{}
	for _, c := range run.Check(o).Checks {
		if c.Verdict == check.Violated {
			out[c.Name] = c.First
		}
	}
	return out
}

func wantViolation(t *testing.T, got map[string]string, name, text string) {
	t.Helper()
	if name == "" && len(got) > 0 || !strings.Contains(got[name], text) {
		t.Errorf("violations = %q, want %q in check %q", got, text, name)
	}
}

func TestCheck_Failover(t *testing.T) {
	nothing := func(*good) {}
	post := func(g *good) { g.post(g.people[0], g.channels[0], history.OK) }
	reconnect := func(g *good) { g.cut(g.people[1]); g.connect(g.people[1]) }
	switchEdge := func(g *good, hello bool) {
		c := g.people[1]
		g.cut(c)
		g.add(history.Record{Kind: history.Open, Client: c.name, Edge: "other", Resumed: true})
		if hello {
			g.frame(c, chat.Hello{Type: chat.TypeHello})
		}
		reconnect(g)
	}
	moveBack := func(toNthLast int) func(*good) {
		return func(g *good) {
			finals := g.channels[0].finals
			g.frame(g.people[0], map[string]any{"type": chat.TypeReadState, "channel_id": "C1", "last_read_message_id": finals[len(finals)-toNthLast].MessageID})
		}
	}
	for _, s := range []struct {
		name          string
		before, after func(*good)
		lostEdges     []string
		check, text   string
	}{
		{name: "nothing is lost", before: post, after: nothing},
		{name: "an acked message is lost", after: nothing, check: "kept", text: "is not in history", before: func(g *good) {
			post(g)
			r := g.channels[0] // the standby lacks the message and reuses its rev
			r.finals, r.events, r.seq = r.finals[:len(r.finals)-1], r.events[:len(r.events)-1], r.seq-1
		}},
		{name: "the former primary confirms a new post", before: nothing, after: post, check: "owner", text: "posted after the failover"},
		{name: "a socket closes", before: nothing, after: reconnect, check: "stream", text: "closed"},
		{name: "a socket closes with its edge", before: nothing, after: reconnect, lostEdges: []string{"e"}},
		{name: "a client of a lost edge abandons a socket before its hello", before: nothing, lostEdges: []string{"e"}, after: func(g *good) { switchEdge(g, false) }},
		{name: "a client of a lost edge loses its next session", before: nothing, lostEdges: []string{"e"}, after: func(g *good) { switchEdge(g, true) }, check: "stream", text: "at other closed"},
		{name: "a client is reset", before: nothing, check: "stream", text: "received a reset", after: func(g *good) {
			g.frame(g.people[1], map[string]any{"type": chat.TypeReset, "channel_id": "C1", "rev": topology.Timeline(1).Rev(5)})
		}},
		{name: "a recent read position is lost", after: nothing, before: func(g *good) {
			g.markRead(g.people[1], g.channels[0])
			clear(g.people[1].mark)
		}},
		{name: "a recent read position moves back", before: func(g *good) { post(g); g.markRead(g.people[0], g.channels[0]) }, after: moveBack(2)},
		{name: "an old read position moves back", before: func(g *good) { post(g); g.markRead(g.people[0], g.channels[0]) }, after: moveBack(3), check: "readstate", text: "moved back"},
		{name: "an old read position is lost", before: nothing, after: func(g *good) { clear(g.people[0].mark) }, check: "readstate", text: "older or missing"},
	} {
		t.Run(s.name, func(t *testing.T) {
			got := violations(t, failoverHistory(s.before, s.after), check.Options{KeepSockets: true, LostEdges: s.lostEdges})
			wantViolation(t, got, s.check, s.text)
		})
	}
}

// restoredHistory generates a history whose final state lacks the last lost posts of a channel, and whose
// restore point precedes only the last two.
func restoredHistory(lost int, timeline topology.Timeline) []history.Record {
	g := newGood(1)
	c, r := g.people[0], g.channels[0]
	g.add(history.Record{Kind: history.Client, Client: c.name, Workspace: c.home, User: c.user, Role: c.role})
	g.connect(c)
	var point int64
	for i := range 6 {
		if i == 4 {
			point = g.at + 1
		}
		g.post(c, r, history.OK)
	}
	g.add(history.Record{Kind: history.End})
	g.add(history.Record{Kind: history.Restored, Workspace: here, SinceUS: point})
	r.finals, r.events = r.finals[:6-lost], r.events[:6-lost]
	g.conclude()
	for i, rec := range g.out {
		if rec.Kind == history.FinalHead {
			g.out[i].Rev = timeline.Rev(rec.Rev)
		}
	}
	return g.out
}

func TestCheck_Restore(t *testing.T) {
	o := check.Options{Only: []string{"kept", "order", "published"}}
	for lost := range 3 {
		wantViolation(t, violations(t, restoredHistory(lost, 1), o), "", "")
	}
	wantViolation(t, violations(t, restoredHistory(3, 1), o), "kept", "is not in history")
	wantViolation(t, violations(t, restoredHistory(2, 0), o), "order", "old timeline")
}

// Append logs have stored revs, whereas clients see the timeline in them.
func TestCheck_AppendLogMatchesAcksOnALaterTimeline(t *testing.T) {
	rs := slices.DeleteFunc(newGood(1).make(), func(r history.Record) bool { return json.Valid(r.Raw) })
	for i, r := range rs {
		if r.Kind == history.OK {
			rs[i].Rev = topology.Timeline(3).Rev(r.Rev)
		}
	}
	o := check.Options{Only: []string{"owner"}}
	wantViolation(t, violations(t, rs, o), "", "")
	rs[pick(rs, kind(history.OK, history.DoPost))].Rev++
	wantViolation(t, violations(t, rs, o), "owner", "no channel server confirmed it")
}

// A new standby appends all messages again, which must not hide a slow delivery.
func TestCheck_ReseedingDoesNotHideADeliveryPause(t *testing.T) {
	var slow history.Record
	rs := failoverHistory(func(g *good) {
		g.add(history.Record{Kind: history.Fault, Name: "f", State: history.Begin})
		g.cut(g.people[1])
		g.post(g.people[0], g.channels[0], history.OK)
		slow = g.out[slices.IndexFunc(g.out, func(r history.Record) bool {
			return r.Kind == history.Append && r.MessageID == g.out[len(g.out)-1].MessageID
		})]
	}, func(g *good) {
		g.at += 9_000_000
		g.connect(g.people[1])
		slow.Cell, slow.Epoch = "eu-2", 9
		g.add(slow)
		g.add(history.Record{Kind: history.Fault, Name: "f", State: history.Ended})
	})
	wantViolation(t, violations(t, rs, options()), "avail", "p1 waited 9")
}

func TestCheck_RestoreMayLackOnlyRecentReadPositions(t *testing.T) {
	for age, violated := range map[time.Duration]string{time.Second: "", 3 * time.Second: "readstate"} {
		g := newGood(1)
		c, r := g.people[0], g.channels[0]
		g.add(history.Record{Kind: history.Client, Client: c.name, Workspace: c.home, User: c.user, Role: c.role})
		g.connect(c)
		g.post(c, r, history.OK)
		g.markRead(c, r)
		g.add(history.Record{Kind: history.Restored, Workspace: here, SinceUS: g.at + age.Microseconds()})
		g.add(history.Record{Kind: history.End})
		clear(c.mark)
		g.conclude()
		wantViolation(t, violations(t, g.out, check.Options{Only: []string{"readstate"}}), violated, "")
	}
}
