package channel

import (
	"context"

	"parley/cell/change"
	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Reader is what tells of a channel's changes and messages: Servers, or one server.
type Reader interface {
	Changes(ctx context.Context, ch topology.ChannelRef, after topology.Rev, limit int) ([]Event, error)
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Thread(ctx context.Context, ch topology.ChannelRef, root topology.MessageID, after topology.Seq, limit int) ([]history.Message, error)
}

// Posted reports whether somebody posted a message, which then has a client_msg_id: edges
// see to that. One that was imported has none. An import goes on only where nobody has
// posted, so what was posted is newer than all that was imported, and the newest message
// speaks for the channel.
func Posted(newest *change.Change) bool { return newest.ClientMsgID != "" }

// newestSteps are how many changes are looked at, from the newest on: those that are in
// memory, unless hundreds of changes of membership came last.
var newestSteps = [...]topology.Rev{8, 112, 1000, maxPageSize, maxPageSize, maxPageSize, maxPageSize} //nolint:gochecknoglobals // a constant table

// Newest is a channel's newest message or reply up to a rev, its head; the zero Change if
// there is none.
func Newest(ctx context.Context, r Reader, ch topology.ChannelRef, head topology.Rev) (change.Change, error) {
	to := head
	for _, step := range newestSteps {
		if to == 0 {
			return change.Change{}, nil
		}
		from := to - min(to, step)
		last, err := newestIn(ctx, r, ch, from, to)
		if problem.Is(err, problem.Conflict) { // the log begins later
			break
		}
		if err != nil || last.Rev != 0 {
			return last, err
		}
		to = from
	}
	return newestOfHistory(ctx, r, ch)
}

// newestIn is the newest message above a rev, up to another.
func newestIn(ctx context.Context, r Reader, ch topology.ChannelRef, above, upTo topology.Rev) (last change.Change, err error) {
	for above < upTo {
		es, err := r.Changes(ctx, ch, above, int(upTo-above)) //nolint:gosec // at most pageMax
		if err != nil {
			return last, err
		}
		if len(es) == 0 {
			return last, problem.New(problem.Conflict, "the channel's log ends before rev %d", upTo)
		}
		for i := range es {
			if es[i].Kind == change.Message || es[i].Kind == change.Reply {
				last = es[i].Change
			}
		}
		above = es[len(es)-1].Rev
	}
	return last, nil
}

// newestOfHistory is for a channel whose log doesn't reach back to its newest message: that
// is the last top-level one, or the last reply of some thread. It looks at every message.
func newestOfHistory(ctx context.Context, r Reader, ch topology.ChannelRef) (change.Change, error) {
	var last, root history.Message
	for before := topology.Seq(0); before != 1; {
		ms, err := r.Page(ctx, ch, history.PageQuery{Before: before, Limit: maxPageSize})
		if err != nil {
			return change.Change{}, err
		}
		if len(ms) == 0 {
			break
		}
		for _, m := range ms {
			if last.Rev == 0 {
				last = m
			}
			if m.LastReplyTS > root.LastReplyTS {
				root = m
			}
		}
		before = ms[len(ms)-1].Seq
	}
	if root.LastReplyTS <= last.TS {
		return last.Change, nil
	}
	replies, err := r.Thread(ctx, ch, root.ID, topology.Seq(root.ReplyCount)-1, 1)
	if err != nil || len(replies) == 0 {
		return last.Change, err
	}
	return replies[0].Change, nil
}

// NewestImported is the newest top-level message that was imported, of a channel that an
// import made; the zero Change if there is none. Those that were posted are all newer.
func NewestImported(ctx context.Context, r Reader, ch topology.ChannelRef, head topology.Seq) (found change.Change, err error) {
	// From the newest on, since most often nothing was posted; then by halves.
	for low, high, at := topology.Seq(0), head, head; low < high; at = low + (high-low+1)/2 {
		ms, err := r.Page(ctx, ch, history.PageQuery{Before: at + 1, Limit: 1})
		if err != nil || len(ms) == 0 {
			return found, err
		}
		if Posted(&ms[0].Change) {
			high = at - 1
		} else {
			low, found = at, ms[0].Change
		}
	}
	return found, nil
}
