package msglogtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"parley/cell/change"
	"parley/cell/msglog"
	"parley/internal/problem"
	"parley/internal/topology"
)

// runProtocol runs the same short story again and again: owner a takes the shard
// over and posts; at its k-th call of the store something happens to it; owner b
// takes over, posts, and reads; a, if it lives, wakes up and goes on; the process
// crashes; owner c takes over and reads. For every k and every fate below, what a
// and b were told is kept is there, at its rev, and nothing else is.
func runProtocol(t *testing.T, h Harness) {
	t.Helper()
	calls := len(runScenario(t, h, scenario{}).calls)
	if calls < 15 {
		t.Fatalf("the story has %d store calls: too few to tell anything", calls)
	}
	for _, f := range []fault{killedBefore, killedAfter, pausedBefore, pausedAfter, lostAck, delayedCall} {
		t.Run(f.String(), func(t *testing.T) {
			for k := range calls {
				for _, s := range []scenario{
					{crash: false, commits: 0}, {crash: false, commits: 4}, {crash: true, commits: 0}, {crash: true, commits: 4},
				} {
					if s.crash && (f == pausedBefore || f == pausedAfter) {
						continue // a paused owner is of the process that would crash
					}
					s.fault, s.at = f, k
					t.Run(fmt.Sprintf("call=%d/crash=%t/turns=%d", k+1, s.crash, s.commits), func(t *testing.T) { runScenario(t, h, s).verify() })
				}
			}
		})
	}
}

// fault is what happens to owner a at one call.
type fault int

const (
	noFault      fault = iota
	killedBefore       // dies before the call reaches the store
	killedAfter        // dies before it has the answer
	pausedBefore       // sleeps until b has taken over; then the call reaches the store
	pausedAfter        // sleeps until b has taken over; then it has the answer
	lostAck            // the call is done, the answer is an error
	delayedCall        // the answer is an error, and the call reaches the store when b has taken over
)

func (f fault) String() string {
	return [...]string{"Unharmed", "KilledBefore", "KilledAfter", "PausedBefore", "PausedAfter", "LostAck", "HeldBack"}[f]
}

type scenario struct {
	fault   fault
	at      int  // the call, from 0
	crash   bool // the whole process crashes before b takes over
	commits int  // b's commits: 0 leaves free the revs where a's late writes would be
}

// runner tells one story and keeps the books.
type runner struct {
	t        *testing.T
	in       Instance
	scenario scenario
	calls    []string // a's calls

	sleeping chan struct{} // closed when a sleeps, or has come to its end
	wake     chan struct{} // closed when b has taken over
	asleep   sync.Once

	mu        sync.Mutex
	dead      bool                // a is killed
	delayed   []func()            // what reaches the store late
	confirmed map[position]string // what somebody was told is kept, or was shown
	last      map[position]string // what c read
	seen      map[string]position // where b or c saw a message
	refs      []topology.ChannelRef
}

type position struct {
	ch  topology.ChannelRef
	rev topology.Rev
}

func runScenario(t *testing.T, h Harness, s scenario) *runner {
	t.Helper()
	in, err := h()
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := in.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}()
	w := &runner{
		t: t, in: in, scenario: s, sleeping: make(chan struct{}), wake: make(chan struct{}),
		confirmed: make(map[position]string), last: make(map[position]string), seen: make(map[string]position),
		refs: []topology.ChannelRef{channel(0), channel(1)},
	}
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	a := &faultyStore{Store: in.Store(), runner: w, cancel: cancel}
	var wg sync.WaitGroup
	wg.Go(func() {
		defer w.asleep.Do(func() { close(w.sleeping) })
		w.runOwner(ctx, a, "a", 4, false)
	})
	<-w.sleeping
	if s.crash {
		wg.Wait() // it has been killed, or is done: nothing of it calls any more
		crash(t, in)
		a.Store = in.Store() // what is held back outlives the crash: it is in the network
	}
	w.runOwner(testContext(t), in.Store(), "b", s.commits, true)
	close(w.wake)
	wg.Wait()
	w.deliverDelayed()
	crash(t, in)
	w.readFinal()
	return w
}

func (w *runner) sleep() {
	w.asleep.Do(func() { close(w.sleeping) })
	<-w.wake
}

// deliverDelayed lets what was held back reach the store.
func (w *runner) deliverDelayed() {
	for _, do := range w.delayed {
		do()
	}
}

// runOwner takes the shard, recovers the channels and commits to them. With must,
// none of it may fail.
func (w *runner) runOwner(ctx context.Context, s msglog.Store, id topology.ServerID, commits int, mustSucceed bool) {
	if what, err := w.acquireAndCommit(ctx, s, id, commits); err != nil && mustSucceed {
		w.t.Errorf("owner %s: %s: %v", id, what, err)
	}
}

func (w *runner) acquireAndCommit(ctx context.Context, s msglog.Store, id topology.ServerID, commits int) (string, error) {
	holds, err := msglog.NewLog(s, id).Take(ctx, []topology.Shard{testShard})
	if err != nil {
		return "Take", err
	}
	if len(holds) != 1 {
		return "Take", errNotWon
	}
	h, heads := holds[0], make([]topology.Rev, len(w.refs))
	for i, ref := range w.refs {
		cs, err := h.Recover(ctx, ref, 1)
		if err != nil {
			return "Recover", err
		}
		w.recordConfirmed(id, ref, cs)
		heads[i] = topology.Rev(len(cs))
	}
	if id == "b" {
		w.deliverDelayed()
	}
	for round := range commits {
		batches := w.batches(id, round, heads)
		if err := h.Commit(ctx, batches); err != nil {
			return "Commit", err
		}
		for _, b := range batches {
			w.recordConfirmed(id, b.Channel, b.Changes)
		}
	}
	return "Clean", h.Clean(ctx, w.refs[0], heads[0])
}

// batches are one or two posts to one channel or both, and raise their heads.
func (w *runner) batches(id topology.ServerID, round int, heads []topology.Rev) []msglog.Batch {
	var batches []msglog.Batch
	for i, ref := range w.refs {
		if round%2 == 1 && i == 1 {
			continue
		}
		var cs []change.Change
		for k := range 1 + (round+i)%2 {
			heads[i]++
			cs = append(cs, change.Change{
				Rev: heads[i], Kind: change.Message, Seq: topology.Seq(heads[i]),
				Author: "U1", Text: fmt.Sprintf("%s: turn %d, channel %d, post %d", id, round, i, k),
			})
		}
		batches = append(batches, msglog.Batch{Channel: ref, Changes: cs})
	}
	return batches
}

// recordConfirmed notes what was shown, and holds it against what was shown before.
func (w *runner) recordConfirmed(id topology.ServerID, ref topology.ChannelRef, cs []change.Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range cs {
		at := position{ref, c.Rev}
		if was, ok := w.confirmed[at]; ok && was != c.Text {
			w.t.Errorf("owner %s shows %q at rev %d of %s, where %q was shown", id, c.Text, c.Rev, ref.Channel, was)
		}
		w.confirmed[at] = c.Text
	}
}

// readFinal is owner c: what it finds is what is there for good.
func (w *runner) readFinal() {
	ctx := testContext(w.t)
	holds, err := msglog.NewLog(w.in.Store(), "c").Take(ctx, []topology.Shard{testShard})
	if err != nil || len(holds) != 1 {
		w.t.Fatalf("owner c: Take: %v, %v", holds, err)
	}
	dirty, err := holds[0].Dirty(ctx)
	if err != nil {
		w.t.Fatalf("owner c: Dirty: %v", err)
	}
	for i, ref := range w.refs {
		cs, err := holds[0].Recover(ctx, ref, 1)
		if err != nil {
			w.t.Fatalf("owner c: Recover: %v", err)
		}
		for _, c := range cs {
			at := position{ref, c.Rev}
			w.last[at] = c.Text
			if was, ok := w.seen[c.Text]; ok {
				w.t.Errorf("%q is at rev %d of %s and at rev %d of %s", c.Text, was.rev, was.ch.Channel, c.Rev, ref.Channel)
			}
			w.seen[c.Text] = at
		}
		onList := false
		for _, d := range dirty {
			onList = onList || d == ref
		}
		if i == 1 && len(cs) > 0 && !onList {
			w.t.Errorf("channel %s was written to, was never cleaned, and is not on the list", ref.Channel)
		}
	}
}

// verify holds what c read against the books. b has shown its whole log, so
// what is in c's and not in the books came up after b had sealed it off.
func (w *runner) verify() {
	for at, text := range w.confirmed {
		if got := w.last[at]; got != text {
			w.t.Errorf("rev %d of %s: %q was shown, now it has %q", at.rev, at.ch.Channel, text, got)
		}
	}
	for at, text := range w.last {
		if _, ok := w.confirmed[at]; !ok {
			w.t.Errorf("rev %d of %s: %q came up late", at.rev, at.ch.Channel, text)
		}
	}
}

var (
	errLost   = errors.New("the answer was lost")
	errNotWon = errors.New("the shard was not won")
)

// faultyStore is owner a's view of the store.
type faultyStore struct {
	msglog.Store
	runner *runner
	cancel context.CancelFunc
}

// call makes one call of a's, and the fate strikes at its number.
func (v *faultyStore) call(name string, do func() error) error {
	w := v.runner
	w.mu.Lock()
	n := len(w.calls)
	w.calls = append(w.calls, name)
	dead := w.dead
	w.mu.Unlock()
	if dead {
		return errLost
	}
	if w.scenario.fault == noFault || n != w.scenario.at {
		return do()
	}
	switch w.scenario.fault {
	case killedBefore:
		return v.kill()
	case killedAfter:
		_ = do() // nobody learns of it
		return v.kill()
	case pausedBefore:
		w.sleep()
		return do()
	case pausedAfter:
		err := do()
		w.sleep()
		return err
	case lostAck:
		if err := do(); err != nil {
			return err
		}
		return errLost
	default: // heldBack: a gives up, or it would do the same again and be heard
		w.delayed = append(w.delayed, func() { checkDelayedError(w.t, name, do()) })
		v.cancel()
		return errLost
	}
}

func (v *faultyStore) kill() error {
	v.runner.mu.Lock()
	v.runner.dead = true
	v.runner.mu.Unlock()
	v.cancel()
	return errLost
}

// checkDelayedError accepts that a late call is refused.
func checkDelayedError(t *testing.T, name string, err error) {
	t.Helper()
	if err != nil && !problem.Is(err, problem.Fenced) && !problem.Is(err, problem.Unavailable) {
		t.Errorf("late %s: %v; want none, or kind fenced", name, err)
	}
}

// detached outlives the death of the caller: a call that is on its way.
func detached(ctx context.Context) context.Context { return context.WithoutCancel(ctx) }

func (v *faultyStore) Raise(ctx context.Context, owner topology.ServerID, claims []msglog.Claim) (fs []msglog.Fence, err error) {
	err = v.call("Raise", func() error {
		fs, err = v.Store.Raise(detached(ctx), owner, claims)
		return err
	})
	return fs, err
}

func (v *faultyStore) Fences(ctx context.Context, shards ...topology.Shard) (fs []msglog.Fence, err error) {
	err = v.call("Fences", func() error {
		fs, err = v.Store.Fences(detached(ctx), shards...)
		return err
	})
	return fs, err
}

func (v *faultyStore) Append(ctx context.Context, s topology.Shard, t topology.Token, ws []msglog.Write) error {
	return v.call("Append", func() error { return v.Store.Append(detached(ctx), s, t, ws) })
}

func (v *faultyStore) Tail(ctx context.Context, ch topology.ChannelRef, from topology.Rev, limit int) (rs []msglog.Row, err error) {
	err = v.call("Tail", func() error {
		rs, err = v.Store.Tail(detached(ctx), ch, from, limit)
		return err
	})
	return rs, err
}

func (v *faultyStore) Repair(ctx context.Context, s topology.Shard, t topology.Token, seals []msglog.Seal) error {
	return v.call("Repair", func() error { return v.Store.Repair(detached(ctx), s, t, seals) })
}

func (v *faultyStore) Clean(ctx context.Context, s topology.Shard, t topology.Token, ch topology.ChannelRef, upTo topology.Rev) error {
	return v.call("Clean", func() error { return v.Store.Clean(detached(ctx), s, t, ch, upTo) })
}
