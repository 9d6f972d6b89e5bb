// Deltas models how the target of a move learns channel heads without listing every channel in
// every pass. It refines one step of the cells model, "`Close` reports the head", for one shard
// with two channels.
//
// The shard's owner keeps a change tracker in memory. The target presents a cursor and receives
// the heads that changed after it. If the owner does not know the cursor, it starts a new tracker
// and all channels are listed. Responses can be lost, passes can fail, and the owner can be
// replaced at any time while it goes on responding.
//
// Run: go run ./migration/model/deltas
package main

import (
	"fmt"

	"parley/migration/model/steps"
)

const (
	channels = 2
	changes  = 3 // across all channels
	trackers = 3 // trackers that may be started before faults stop
	passes   = 3 // passes per tracker that may start before the workspace is fenced
)

// A variant is the protocol with one safeguard removed.
type variant struct {
	name          string
	anyTracker    bool // an owner accepts a cursor that its tracker did not issue
	dropSent      bool // a tracker drops changes when it sends them, not when they are acknowledged
	advanceEarly  bool // the target keeps the new cursor of a pass that failed
	skipRecovered bool // a change that is recovered from the log is not tracked
	listFirst     bool // tracking starts only after the listing
	listAnywhere  bool // the listing may come from another owner than the cursor
	listLagging   bool // the listing uses history checkpoints, which lag behind the heads
	skipWait      bool // the final request does not wait for in-flight commits
	skipRevoke    bool // the final request does not stop admission
	skipFence     bool // the final request skips the shard's fence check
}

type heads [channels]uint8

func (h *heads) merge(other heads) {
	for ch := range h {
		h[ch] = max(h[ch], other[ch])
	}
}

type cursor struct{ Tracker, Number uint8 }

// owner is a channel server's in-memory state for the shard.
type owner struct {
	Alive, Admits bool
	Heads         heads // confirmed and acknowledged
	Writing       uint8 // 1 + the channel with a commit in flight
	Issued        cursor
	Sent, Unsent  heads // changes before and after Issued
}

// pass is a response that the target is processing.
type pass struct {
	Active, Final bool
	Unlisted      uint8 // channels that remain to be listed
	Cursor        cursor
	Heads         heads
}

type state struct {
	Owners            [2]owner // the current owner and a stale one
	Orphan            uint8    // 1 + the channel in which the stale owner's write may still be recovered
	Written, Trackers uint8
	Fenced, Committed bool
	Pass              pass
	Cursor            cursor // the target's
	Copy              heads
}

type actions = steps.Actions[state]

func (v variant) confirm(s *state, ch uint8, track bool) {
	o := &s.Owners[0]
	o.Heads[ch]++
	if s.Orphan == ch+1 { // the log is sealed now
		s.Orphan = 0
	}
	if track && o.Issued.Tracker != 0 && (!v.listFirst || s.Pass.Unlisted == 0) {
		o.Unsent[ch] = o.Heads[ch]
	}
}

// source adds the actions of the source cell.
func (v variant) source(a *actions) {
	for ch := range uint8(channels) {
		a.Add(false, func(s *state) bool {
			o := &s.Owners[0]
			ok := o.Admits && o.Writing == 0 && s.Written < changes
			o.Writing = ch + 1
			s.Written++
			return ok
		}, "the owner starts a commit in channel %d", ch)
		a.Add(true, func(s *state) bool {
			ok := s.Owners[0].Writing == ch+1
			s.Owners[0].Writing = 0
			v.confirm(s, ch, true)
			return ok
		}, "the commit in channel %d is confirmed and acked", ch)
		a.Add(false, func(s *state) bool {
			ok := s.Orphan == ch+1 && s.Owners[0].Admits
			v.confirm(s, ch, !v.skipRecovered)
			return ok
		}, "the owner recovers a delayed write in channel %d and acks its retry", ch)
	}
	a.Add(false, func(s *state) bool {
		old, ok := s.Owners[0], !s.Owners[1].Alive
		s.Orphan, old.Writing = old.Writing, 0
		s.Owners = [2]owner{{Alive: true, Admits: !s.Fenced, Heads: old.Heads}, old}
		return ok
	}, "the shard gets a new owner")
	a.Add(false, func(s *state) bool {
		o := &s.Owners[0]
		o.Issued, o.Sent, o.Unsent = cursor{}, heads{}, heads{}
		return s.Trackers < trackers
	}, "the tracker expires")
	a.Add(true, func(s *state) bool { s.Fenced = true; return true }, "the workspace is fenced")
}

// request starts a pass with a response from owner i.
func (v variant) request(s *state, i int) bool {
	o := &s.Owners[i]
	if !o.Alive || s.Pass.Active || s.Committed || s.Fenced && (o.Writing != 0 && !v.skipWait || i != 0 && !v.skipFence) {
		return false
	}
	if s.Fenced && !v.skipRevoke {
		o.Admits = false
	}
	s.Pass = pass{Active: true, Final: s.Fenced}
	if s.Cursor.Tracker == 0 || s.Cursor.Tracker != o.Issued.Tracker {
		s.Trackers++
		o.Issued, o.Sent, o.Unsent = cursor{Tracker: s.Trackers}, heads{}, heads{}
		if s.Cursor.Tracker == 0 || !v.anyTracker {
			s.Pass.Unlisted = channels
		}
	} else {
		if s.Cursor == o.Issued || v.dropSent {
			o.Sent = heads{}
		}
		o.Sent.merge(o.Unsent)
		o.Unsent = heads{}
		o.Issued.Number++
	}
	s.Pass.Cursor, s.Pass.Heads = o.Issued, o.Sent
	return true
}

// list adds the next channel's head, according to owner i, to the response.
func (v variant) list(s *state, i int) bool {
	o, p := &s.Owners[i], &s.Pass
	if !o.Alive || p.Unlisted == 0 {
		return false
	}
	if o.Issued.Tracker != p.Cursor.Tracker && !v.listAnywhere {
		*p = pass{}
		return true
	}
	p.Unlisted--
	p.Heads[p.Unlisted] = o.Heads[p.Unlisted]
	if v.listLagging && !p.Final && p.Heads[p.Unlisted] > 0 {
		p.Heads[p.Unlisted]--
	}
	return true
}

// target adds the actions of the copier.
func (v variant) target(a *actions) {
	bounded := func(s *state) bool {
		return s.Trackers < trackers && max(s.Owners[0].Issued.Number, s.Owners[1].Issued.Number) < passes
	}
	for i, name := range []string{"the owner", "the stale owner"} {
		a.Add(i == 0, func(s *state) bool { return (s.Fenced || bounded(s)) && v.request(s, i) }, "%s responds to the target's cursor", name)
		a.Add(i == 0, func(s *state) bool { return (i == 0 || bounded(s)) && v.list(s, i) }, "%s lists a channel, or fails the pass", name)
	}
	a.Add(true, func(s *state) bool {
		p := s.Pass
		s.Copy.merge(p.Heads)
		s.Cursor, s.Committed, s.Pass = p.Cursor, p.Final, pass{}
		return p.Active && p.Unlisted == 0
	}, "the target copies up to the heads and keeps the cursor; a final pass commits the move")
	a.Add(false, func(s *state) bool {
		if v.advanceEarly && s.Pass.Active {
			s.Cursor = s.Pass.Cursor
		}
		s.Pass = pass{}
		return bounded(s)
	}, "the response is lost or the pass fails")
	a.Add(false, func(s *state) bool {
		s.Cursor, s.Pass = cursor{}, pass{}
		return bounded(s)
	}, "the copier restarts")
}

func invariant(s *state) string {
	if s.Committed && s.Copy != s.Owners[0].Heads {
		return fmt.Sprintf("invariant 1 (durability): the source acked up to %v, but the target has %v", s.Owners[0].Heads, s.Copy)
	}
	return ""
}

func main() {
	var ms []steps.Model[state]
	for _, v := range []variant{
		{name: "fixed"},
		{name: "unknown cursor accepted", anyTracker: true},
		{name: "sent changes dropped", dropSent: true},
		{name: "cursor of a failed pass kept", advanceEarly: true},
		{name: "recovered change not tracked", skipRecovered: true},
		{name: "listing before tracking", listFirst: true},
		{name: "listing from another owner", listAnywhere: true},
		{name: "listing from checkpoints", listLagging: true},
		{name: "final pass does not wait", skipWait: true},
		{name: "final pass admits posts", skipRevoke: true},
		{name: "final pass without fence check", skipFence: true},
	} {
		var a actions
		v.source(&a)
		v.target(&a)
		ms = append(ms, steps.Model[state]{
			Name: v.name, Start: state{Owners: [2]owner{{Alive: true, Admits: true}}}, Actions: a, Invariant: invariant,
			Healed: func(s *state) bool { return s.Committed }, Else: "the move does not commit",
		})
	}
	steps.Run(ms)
}
