package unread

import (
	"context"
	"sync"
	"unique"

	"parley/cell/history"
	"parley/internal/topology"
)

// authorCache remembers who wrote the newest top-level messages of channels. That never
// changes, and is asked for by all who have not read them, often by all at once: when a
// gateway has died, each of its sessions is told anew what is unread.
//
// It holds two halves. When the younger one is full it becomes the older, and what was the
// older is forgotten: what is asked for stays.
type authorCache struct {
	channels Channels

	mu         sync.Mutex
	young, old map[topology.ChannelRef]*channelAuthors
}

const (
	// generationSize channels are in a half: 5 MB at 100 messages in each.
	generationSize = 5000
	// authorPageSize is how many messages are asked for at a time.
	authorPageSize = 100
)

// channelAuthors is a channel's newest messages without gaps. Who has put something into turn may
// use the rest.
type channelAuthors struct {
	lock  chan struct{}
	top   topology.Seq
	users []unique.Handle[topology.UserID] // of top, top − 1, …
}

func (a *authorCache) entry(ch topology.ChannelRef) *channelAuthors {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.young[ch]
	if w != nil {
		return w
	}
	if w = a.old[ch]; w == nil {
		w = &channelAuthors{lock: make(chan struct{}, 1)}
	}
	if len(a.young) >= generationSize || a.young == nil {
		a.young, a.old = map[topology.ChannelRef]*channelAuthors{}, a.young
	}
	a.young[ch] = w
	return w
}

// countOwnCached is own if nobody has to be asked.
func (a *authorCache) countOwnCached(ch topology.ChannelRef, u topology.UserID, read, head topology.Seq) (own uint64, ok bool) {
	w := a.entry(ch)
	select {
	case w.lock <- struct{}{}:
	default:
		return 0, false
	}
	defer func() { <-w.lock }()
	if w.top < head {
		return 0, false
	}
	return w.count(u, read, head)
}

// countOwn counts a user's own messages above one seq, up to another, newest first. It ends
// early when enough are by others, and when it can't go on.
func (a *authorCache) countOwn(ctx context.Context, ch topology.ChannelRef, u topology.UserID, read, head topology.Seq) uint64 {
	w := a.entry(ch)
	select {
	case w.lock <- struct{}{}:
	case <-ctx.Done():
		return 0
	}
	defer func() { <-w.lock }()
	if !w.extendTo(ctx, a.channels, ch, head) {
		return 0
	}
	for {
		own, done := w.count(u, read, head)
		if done {
			return own
		}
		next := w.top - topology.Seq(len(w.users))
		older, ok := fetchAuthors(ctx, a.channels, ch, next, min(authorPageSize, next-read))
		if !ok {
			return own
		}
		w.users = append(w.users, older...)
	}
}

// count is own as far as is known; done says that no more has to be.
func (w *channelAuthors) count(u topology.UserID, read, head topology.Seq) (own uint64, done bool) {
	me, others := unique.Make(u), 0
	for seq := head; seq > read && head-seq < maxScanned && others < exactCountLimit; seq-- {
		at := w.top - seq
		if at >= topology.Seq(len(w.users)) {
			return own, false
		}
		if w.users[at] == me {
			own++
		} else {
			others++
		}
	}
	return own, true
}

// extendTo has the newest message known up to head.
func (w *channelAuthors) extendTo(ctx context.Context, c Channels, ch topology.ChannelRef, head topology.Seq) bool {
	missing := head - min(w.top, head)
	if missing == 0 {
		return true
	}
	if missing > authorPageSize || len(w.users) == 0 {
		w.top, w.users = head, nil // it begins anew from there
		return true
	}
	newer, ok := fetchAuthors(ctx, c, ch, head, missing)
	if !ok {
		return false
	}
	w.top, w.users = head, append(newer, w.users[:min(len(w.users), maxScanned)]...)
	return true
}

// fetchAuthors is who wrote n messages, from one down.
func fetchAuthors(ctx context.Context, c Channels, ch topology.ChannelRef, from, n topology.Seq) ([]unique.Handle[topology.UserID], bool) {
	ms, err := c.Page(ctx, ch, history.PageQuery{Before: from + 1, Limit: int(n)}) //nolint:gosec // at most writtenPage
	if err != nil || len(ms) != int(n) || ms[0].Seq != from {                      //nolint:gosec // as above
		return nil, false
	}
	by := make([]unique.Handle[topology.UserID], n)
	for i := range ms {
		by[i] = unique.Make(ms[i].Author)
	}
	return by, true
}
