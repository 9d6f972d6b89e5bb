//go:build failpoints

package sim_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/directory"
	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/internal/auth/token"
	"parley/internal/failpoint"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// scenario is one run in simulated time.
type scenario struct {
	seed    uint64
	lasts   time.Duration
	mutants []string
	always  []failpoint.Order // in effect for the whole run
	faults  []fault
	gap     time.Duration // maximum delay between faults
	speed   float64       // playback speed of the chat script
	rooms   int
	marks   time.Duration // interval between a user's read position updates; 0 = swarm default
	writes  time.Duration // disk write latency; 0 = writeTakes
	skip    []string      // checks that do not apply
}

const (
	people   = 8
	talkGap  = 400 * time.Millisecond // interval between messages
	quietFor = 90 * time.Second       // final idle period, longer than any recovery
)

// firstRoom is a channel that exists in every scenario.
var firstRoom = topology.ChannelRef{Place: acme, Channel: "C1"}

// run injects random faults into one cell, one at a time.
func (sc scenario) run(t *testing.T) check.Report {
	t.Helper()
	return sc.play(t, func(w *world, r *rand.Rand) {
		for began := time.Now(); time.Since(began) < sc.lasts; {
			f := sc.faults[r.IntN(len(sc.faults))]
			w.log.Info("a fault begins", "part", f.name)
			f.do(w.cells[0], r)
			time.Sleep(time.Duration(r.Int64N(int64(sc.gap))))
		}
	}, cellID)
}

// play runs a chat workload in the first cell while happens runs, and then checks the recorded
// history.
func (sc scenario) play(t *testing.T, happens func(*world, *rand.Rand), cells ...topology.CellID) (report check.Report) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "history.jsonl")
		rec, err := history.Create(file)
		testutil.Must(t, err)
		rules := slices.Clone(sc.always)
		for _, m := range sc.mutants {
			rules = append(rules, failpoint.Order{Name: m, Do: "mutate"})
		}
		for _, rule := range rules {
			undo, err := failpoint.Set(rule)
			testutil.Must(t, err)
			defer undo()
		}
		w := newWorld(t, sc, rec, cells...)
		s := w.swarm(sc, rec)
		w.crowd = s
		ctx, cancel := context.WithCancel(context.Background())
		talk, hush := context.WithCancel(ctx)
		gone := make(chan struct{})
		go func() { defer close(gone); s.Run(ctx, talk) }()
		time.Sleep(5 * time.Second)
		rec.Add(history.Record{Kind: history.Fault, Name: "all", State: history.Begin})
		happens(w, rand.New(rand.NewPCG(sc.seed, 2)))
		w.lastWords(hush)
		rec.Add(history.Record{Kind: history.Fault, Name: "all", State: history.Ended})
		rec.Add(history.Record{Kind: history.Healed})
		time.Sleep(quietFor)
		rec.Add(history.Record{Kind: history.End})
		end, stop := context.WithTimeout(ctx, stateMax)
		err = s.Conclude(end)
		stop()
		cancel()
		<-gone
		w.stopAll()
		if err := errors.Join(err, rec.Close()); err != nil {
			time.Sleep(stateMax) // lets the waits of the stopped processes end
			// The cluster can notice a mutant's loss, and then revokes the tokens with which the users read the final state.
			if len(sc.mutants) > 0 && len(w.found) > 0 {
				report.Checks = w.found
				return
			}
			t.Fatalf("%v; the scenario's own checks found %+v", err, w.found)
		}
		h, err := check.Load(file)
		testutil.Must(t, err)
		checks := []string{"kept", "order", "stream", "published", "owner", "retry", "readstate", "leak", "live"}
		checks = slices.DeleteFunc(checks, func(name string) bool { return slices.Contains(sc.skip, name) })
		report = h.Check(check.Options{Key: history.DefaultKey, Quiet: true, MinPosts: 100, Only: checks})
		report.Checks = append(report.Checks, w.found...)
	})
	return report
}

// lastWords stops the workload while all publishes are dropped, so that only beacons can reveal the
// last messages.
func (w *world) lastWords(hush func()) {
	undo, err := failpoint.Set(failpoint.Order{Name: failpoint.ChannelPublish, Do: "drop"})
	testutil.Must(w.t, err)
	time.Sleep(5 * time.Second)
	hush()
	time.Sleep(5 * time.Second)
	undo()
}

func userID(i int) topology.UserID    { return topology.UserID(fmt.Sprintf("U%d", i+1)) }
func roomID(i int) topology.ChannelID { return topology.ChannelID(fmt.Sprintf("C%d", i+1)) }

func (w *world) tokenOf(u topology.UserID) string {
	now := time.Now()
	signed, err := token.Sign(w.key, token.Claims{User: u, Workspace: acme.Workspace, Role: token.RoleMember, Expires: now.Add(12 * time.Hour)}, now)
	testutil.Must(w.t, err)
	return signed
}

// swarm seeds users and channels and returns a workload for them.
func (w *world) swarm(sc scenario, rec *history.Recorder) *swarm.Swarm {
	ctx, home := context.Background(), w.cells[0]
	var users []directory.User
	var ids []topology.UserID
	for i := range people {
		ids = append(ids, userID(i))
		users = append(users, directory.User{ID: ids[i], Name: fmt.Sprintf("user%d", i+1)})
	}
	_, err := home.Cache.PutUsers(ctx, acme, users)
	testutil.Must(w.t, err)
	var channels []topology.ChannelID
	for i := range sc.rooms {
		id := roomID(i)
		_, err := home.Roster.Create(ctx, acme, directory.Channel{ID: id, Name: fmt.Sprintf("room%d", i+1), CreatedBy: ids[0], CreatedTS: 1}, ids)
		testutil.Must(w.t, err)
		channels = append(channels, id)
	}
	cfg := swarm.Config{Speed: sc.speed, Loop: true, History: rec, Seal: history.NewSealer(history.DefaultKey), OpMax: time.Minute, MarkEvery: sc.marks, Dial: w.people().DialContext}
	if len(sc.mutants) == 0 { // the mutant scenarios are tuned for plain posts
		cfg.Mix = 0.25
	}
	for i, id := range ids {
		cfg.People = append(cfg.People, swarm.Person{
			Name: users[i].Name, Role: history.RoleSwarm, Workspace: acme.Workspace, User: id, Token: w.tokenOf(id),
			Edges: []string{edgeURL(i % edges), edgeURL((i + 1) % edges)}, Channels: channels,
		})
	}
	rnd := rand.New(rand.NewPCG(sc.seed, 3))
	for i := range 1000 {
		l := swarm.Line{At: time.Duration(i) * talkGap, Author: rnd.IntN(people), Channel: rnd.IntN(sc.rooms), Text: fmt.Sprintf("line %d", i), Root: -1}
		if rnd.IntN(8) == 0 && i > 0 {
			l.Root = rnd.IntN(i)
		}
		cfg.Script = append(cfg.Script, l)
	}
	s, err := swarm.New(cfg)
	testutil.Must(w.t, err)
	return s
}

// verdict formats a report with one line per check.
func verdict(r check.Report) string {
	var out []string
	for _, c := range r.Checks {
		b, _ := json.Marshal(c)
		out = append(out, string(b))
	}
	return strings.Join(out, "\n")
}

// TestCell_InvariantsHoldUnderFaults checks the invariants through simulated hours of every kind of
// fault.
func TestCell_InvariantsHoldUnderFaults(t *testing.T) {
	for seed := range uint64(seeds(t, 2)) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			r := scenario{seed: seed, lasts: hour(t), faults: allFaults(), gap: 20 * time.Second, speed: 1, rooms: 4}.run(t)
			if r.Verdict() != check.OK {
				t.Errorf("seed %d:\n%s", seed, verdict(r))
			}
		})
	}
}

// TestCell_DelayedWritesAreFenced changes a busy channel's owner twice while a write is delayed.
func TestCell_DelayedWritesAreFenced(t *testing.T) {
	for seed := range uint64(seeds(t, 1)) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			r := scenario{seed: seed, lasts: hour(t) / 4, faults: ghosts(), gap: 5 * time.Second, speed: 5, rooms: 1}.run(t)
			if r.Verdict() != check.OK {
				t.Errorf("seed %d:\n%s", seed, verdict(r))
			}
		})
	}
}

// TestCell_EachStepIsNeeded disables one protocol step at a time and checks that the workload
// detects a violation under the faults that the step protects against.
func TestCell_EachStepIsNeeded(t *testing.T) {
	skipMutantsIfShort(t)
	for _, m := range []struct {
		mutant string
		faults []fault
		lasts  time.Duration
		rooms  int
	}{
		{failpoint.NoFenceRead, takeovers(), 10 * time.Minute, 4},
		{failpoint.NoSeal, ghosts(), 5 * time.Minute, 1},
		{failpoint.PublishEarly, takeovers(), 10 * time.Minute, 4},
		{failpoint.ResumeAhead, moves(), 15 * time.Second, 4},
		{failpoint.NoBeacon, moves(), 5 * time.Minute, 4},
		{failpoint.TrustOldLink, moves(), 5 * time.Minute, 4},
	} {
		t.Run(m.mutant, func(t *testing.T) {
			const tries = 6
			for seed := range uint64(tries) {
				r := scenario{seed: seed, lasts: m.lasts, mutants: []string{m.mutant}, faults: m.faults, gap: 5 * time.Second, speed: 5, rooms: m.rooms}.run(t)
				if r.Verdict() == check.Violated {
					t.Logf("seed %d:\n%s", seed, verdict(r))
					return
				}
			}
			t.Errorf("no violation detected in %d runs with mutant %s", tries, m.mutant)
		})
	}
}
