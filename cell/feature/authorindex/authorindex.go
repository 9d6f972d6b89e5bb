// Package authorindex finds the messages that a user wrote or reacted to, for personal exports and erasures.
//
// Posts do not write to the index. A background job builds it from the logs in large batches, and a lookup first adds
// the changes up to the channel's head. A lookup is therefore complete however far the job, history or the workers lag,
// and also for data that an earlier release wrote.
//
// The index consists of derived records that each channel owns, so it is purged with the channel and never copied. It
// holds positions and short hashes of user IDs. Entries are never removed, so the caller must check each message.
package authorindex

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/cell/store/msglog"
	"parley/cell/store/readstate"
	"parley/internal/topology"
)

// Channels is the part of the channel server API that this package uses.
type Channels interface {
	Heads(ctx context.Context, chs []topology.ChannelRef) ([]channel.Head, error)
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Thread(ctx context.Context, ch topology.ChannelRef, root topology.MessageID, after topology.Seq, limit int) ([]history.Message, error)
	Get(ctx context.Context, ch topology.ChannelRef, id topology.MessageID) (history.Message, error)
}

// Index maintains and queries the index of a cell. All fields are required.
type Index struct {
	Directory *directory.Cache
	Channels  Channels
	Messages  msglog.Store
	Records   readstate.RecordStore
}

const (
	// SearchChannels is the number of channels that a caller should pass to First at a time.
	SearchChannels = 256
	// firstBatch is the number of channels that First checks at first. Each later batch is four times as large.
	firstBatch = 4
	// updateConcurrency limits the channels that one lookup indexes at a time.
	updateConcurrency = 8
)

// First returns the position in ids of the first channel that may have messages or reactions of u, and those messages.
// It returns len(ids) if there is none. The selection also has the messages that mention u with a name.
//
// If the index of a channel cannot be completed by the deadline, or cannot be stored, First selects all of its messages.
func (x *Index) First(
	ctx context.Context, p topology.Place, u topology.UserID, ids []topology.ChannelID, deadline time.Time,
) (int, Selection, error) {
	for from, n := 0, firstBatch; from < len(ids); from, n = from+n, 4*n {
		found, err := x.find(ctx, p, hashOf(u), ids[from:min(from+n, len(ids))], deadline)
		if err != nil {
			return 0, Selection{}, err
		}
		for i, s := range found {
			if s.all || len(s.positions) > 0 {
				return from + i, s, nil
			}
		}
	}
	return len(ids), Selection{}, nil
}

// find returns a user's selection in each channel.
func (x *Index) find(
	ctx context.Context, p topology.Place, user userHash, ids []topology.ChannelID, deadline time.Time,
) ([]Selection, error) {
	states, err := x.load(ctx, p, ids)
	if err != nil {
		return nil, err
	}
	refs := make([]topology.ChannelRef, len(states))
	for i := range states {
		refs[i] = states[i].channel
	}
	heads, err := x.Channels.Heads(ctx, refs)
	if err != nil {
		return nil, err
	}
	out := make([]Selection, len(ids))
	g, work := errgroup.WithContext(ctx)
	g.SetLimit(updateConcurrency)
	for i := range states {
		if s, head := &states[i], heads[i]; head.Seq > 0 && !s.covers(head.Rev) {
			g.Go(func() error {
				complete, err := x.updateUntil(work, s, head.Rev, deadline)
				out[i].all = !complete
				return err
			})
		}
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	for i := range states {
		if out[i].all {
			continue
		}
		if out[i], err = x.selectFrom(ctx, &states[i], user); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// updateUntil indexes a channel up to head, and reports whether it has succeeded before the deadline.
func (x *Index) updateUntil(ctx context.Context, s *state, head topology.Rev, deadline time.Time) (complete bool, _ error) {
	for !s.covers(head) && time.Now().Before(deadline) {
		entries, err := x.readBatch(ctx, s, head)
		if err != nil {
			return false, err
		}
		if x.store(ctx, s, entries) != nil { // an export must also work on a full disk, and the job reports such errors
			return false, ctx.Err()
		}
	}
	return s.covers(head), nil
}
