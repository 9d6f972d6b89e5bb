package celltest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// Load posts to channels as U1 from concurrent writers, and records the acks.
type Load struct {
	TB        testing.TB
	Servers   *channel.Cluster
	Channels  []topology.ChannelRef
	MayRefuse bool // a post may be refused as unavailable

	wg      sync.WaitGroup
	mu      sync.Mutex
	stopped bool
	worst   time.Duration
	acked   map[string]change.Change // by key
}

// Start starts the writers and returns l.
func (l *Load) Start(writers int) *Load {
	l.acked = map[string]change.Change{}
	l.TB.Cleanup(l.stop) // a test that fails does not reach End
	for w := range writers {
		l.wg.Go(func() {
			for i, more := 0, true; more; i++ {
				more = l.post(l.Channels[(w+i)%len(l.Channels)], fmt.Sprintf("w%d-%d", w, i))
			}
		})
	}
	return l
}

// post retries while the outcome is unknown, as a client does. It reports whether to continue.
func (l *Load) post(ref topology.ChannelRef, key string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	began, post := time.Now(), channel.Post{Channel: ref, Author: "U1", Text: "text of " + key, Key: key}
	m, err := l.Servers.Post(ctx, post)
	for unknown := problem.Is(err, problem.Unknown); unknown && err != nil && ctx.Err() == nil; {
		m, err = l.Servers.Post(ctx, post)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.worst = max(l.worst, time.Since(began))
	if err == nil {
		l.acked[key] = m
	} else if !l.MayRefuse || !problem.Is(err, problem.Unavailable) {
		l.TB.Errorf("post %s: %v", key, err)
		return false
	}
	return !l.stopped
}

// More waits for n more acks.
func (l *Load) More(n int) {
	l.TB.Helper()
	acks := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.acked)
	}
	want := acks() + n
	testutil.Eventually(l.TB, fmt.Sprintf("%d more posts are acked", n), func() bool { return acks() >= want })
}

// Worst returns the maximum post latency since its last call.
func (l *Load) Worst() (worst time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	worst, l.worst = l.worst, 0
	return worst
}

func (l *Load) stop() {
	l.mu.Lock()
	l.stopped = true
	l.mu.Unlock()
	l.wg.Wait()
}

// End stops the writers and checks invariants 1, 2 and 3: the logs contain exactly the acked posts,
// each once and at its acked position.
func (l *Load) End() {
	l.TB.Helper()
	l.stop()
	found := map[string]change.Change{}
	for _, ref := range l.Channels {
		for _, e := range ReadLog(l.TB, l.Servers, ref) {
			if e.Kind != change.Message {
				continue
			}
			if _, twice := found[e.ClientMsgID]; twice {
				l.TB.Errorf("%s is in the log twice", e.ClientMsgID)
			}
			found[e.ClientMsgID] = e.Change
		}
	}
	if diff := cmp.Diff(l.acked, found); diff != "" {
		l.TB.Errorf("the acks differ from the logs (-acked +logged):\n%s", diff)
	}
}

// ReadLog returns a channel's whole log, and checks that its revs, times, seqs and IDs are in order.
func ReadLog(tb testing.TB, servers *channel.Cluster, ref topology.ChannelRef) []channel.Event {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	var all []channel.Event
	for {
		es, err := servers.Changes(ctx, ref, topology.Rev(len(all)), 500)
		testutil.Must(tb, err)
		if len(es) == 0 {
			break
		}
		all = append(all, es...)
	}
	var seq topology.Seq
	var ts int64
	var id topology.MessageID
	for i, e := range all {
		if e.Rev != topology.Rev(i+1) {
			tb.Fatalf("%s: rev %d at position %d", ref.Channel, e.Rev, i+1)
		}
		if e.TS <= ts {
			tb.Fatalf("%s: rev %d is not later than the one before", ref.Channel, e.Rev)
		}
		ts = e.TS
		if e.Kind == change.Message {
			if e.Seq != seq+1 || e.ID <= id {
				tb.Fatalf("%s: rev %d has seq %d and id %s after seq %d and id %s", ref.Channel, e.Rev, e.Seq, e.ID, seq, id)
			}
			seq, id = e.Seq, e.ID
		}
		if e.Confirmed >= e.Rev {
			tb.Fatalf("%s: rev %d has Confirmed %d, want an earlier rev", ref.Channel, e.Rev, e.Confirmed)
		}
		if e.HeadSeq != seq {
			tb.Fatalf("%s: rev %d has HeadSeq %d, want %d", ref.Channel, e.Rev, e.HeadSeq, seq)
		}
	}
	return all
}
