package roster

import (
	"context"
	"sync"

	"parley/internal/problem"
	"parley/internal/topology"
)

// channelLocks lets one goroutine at a time into a channel. It holds the channels that
// somebody is in or waits for, no others: as many as there are calls under way.
type channelLocks struct {
	mu    sync.Mutex
	locks map[topology.ChannelRef]*channelLock
}

type channelLock struct {
	free chan struct{} // holds one while nobody is in
	refs int           // in it, or waiting
}

// lock waits for the channel; leave is to be called once.
func (t *channelLocks) lock(ctx context.Context, ref topology.ChannelRef) (unlock func(), err error) {
	t.mu.Lock()
	l := t.locks[ref]
	if l == nil {
		if t.locks == nil {
			t.locks = make(map[topology.ChannelRef]*channelLock)
		}
		l = &channelLock{free: make(chan struct{}, 1)}
		l.free <- struct{}{}
		t.locks[ref] = l
	}
	l.refs++
	t.mu.Unlock()
	select {
	case <-l.free:
		return func() {
			l.free <- struct{}{}
			t.unref(ref, l)
		}, nil
	case <-ctx.Done():
		t.unref(ref, l)
		return nil, problem.Wrap(ctx.Err(), problem.Unavailable, "other changes of this channel's members are under way; try again")
	}
}

func (t *channelLocks) unref(ref topology.ChannelRef, l *channelLock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.refs--; l.refs == 0 {
		delete(t.locks, ref)
	}
}
