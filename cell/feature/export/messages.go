package export

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"parley/cell/feature/authorindex"
	"parley/cell/store/history"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// A page ends at the first of these limits, which bound the time and memory of a request.
const (
	readsPerPage = 50
	bytesPerPage = chat.PageBytesMax / 2 // the message that reaches this limit is still sent
)

// cursor is a position in a channel. All messages before root have been read, with their replies.
// If inThread is set, so have root itself and its replies up to reply.
type cursor struct {
	root, reply topology.Seq
	inThread    bool
}

const cursorFormat = "%d.%d.%t"

func parseCursor(s string) (cursor, error) {
	c := cursor{root: 1}
	if s == "" {
		return c, nil
	}
	if _, err := fmt.Sscanf(s, cursorFormat, &c.root, &c.reply, &c.inThread); err != nil || c.root == 0 {
		return c, problem.Field("after", "must be the next value of the previous page")
	}
	return c, nil
}

// pager builds one page of messages.
type pager struct {
	*Reader
	ref      topology.ChannelRef
	selected authorindex.Selection
	at       cursor
	messages []chat.Message

	reads, bytes int
}

// Messages returns the page of a channel's selected messages that follows a cursor. It may include others.
func (r *Reader) Messages(
	ctx context.Context, ch topology.ChannelID, selected authorindex.Selection, after string,
) (chat.ExportMessagePage, error) {
	at, err := parseCursor(after)
	if err != nil {
		return chat.ExportMessagePage{}, err
	}
	if _, err := r.Channel(ctx, ch); err != nil {
		return chat.ExportMessagePage{}, err
	}
	p := pager{Reader: r, ref: topology.ChannelRef{Place: r.place, Channel: ch}, selected: selected, at: at, messages: []chat.Message{}}
	for !p.full() {
		more, err := p.readRoots(ctx)
		if err != nil || !more {
			return chat.ExportMessagePage{Messages: p.messages}, err
		}
	}
	return chat.ExportMessagePage{Messages: p.messages, Next: fmt.Sprintf(cursorFormat, p.at.root, p.at.reply, p.at.inThread), HasMore: true}, nil
}

func (p *pager) full() bool { return p.reads >= readsPerPage || p.bytes >= bytesPerPage }

// readRoots adds a batch of top-level messages with their replies, and reports whether more may follow.
func (p *pager) readRoots(ctx context.Context) (more bool, err error) {
	q, ok := p.selected.Roots(p.at.root-1, paging.Batch)
	if !ok {
		return false, nil
	}
	p.reads++
	roots, err := p.s.Channels.Page(ctx, p.ref, q)
	if err != nil {
		return false, err
	}
	for i := range roots {
		m := &roots[i]
		if p.tooNew(m) {
			return false, nil
		}
		if p.full() {
			return true, nil
		}
		if m.Seq != p.at.root || !p.at.inThread {
			p.add(m)
			p.at = cursor{root: m.Seq, inThread: true}
		}
		if done, err := p.readReplies(ctx, m); err != nil || !done {
			return true, err
		}
		p.at = cursor{root: m.Seq + 1}
	}
	return len(roots) > 0, nil
}

// readReplies adds replies until the thread ends or the page is full.
func (p *pager) readReplies(ctx context.Context, root *history.Message) (done bool, err error) {
	for uint64(p.at.reply) < root.ReplyCount {
		after, n := p.selected.Replies(root.Seq, p.at.reply, paging.Batch)
		if n == 0 || p.full() {
			return n == 0, nil
		}
		p.reads++
		replies, err := p.s.Channels.Thread(ctx, p.ref, root.ID, after, n)
		if problem.Is(err, problem.NotFound) || err == nil && len(replies) == 0 { // retention has removed the rest
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if ended, err := p.addReplies(ctx, replies); err != nil || ended {
			return ended, err
		}
	}
	return true, nil
}

// addReplies adds replies until the page is full, and reports whether it has reached one that is too new.
func (p *pager) addReplies(ctx context.Context, replies []history.Message) (ended bool, err error) {
	for i := range replies {
		if p.tooNew(&replies[i]) {
			return true, nil
		}
		if err := p.mergeCopy(ctx, &replies[i]); err != nil {
			return false, err
		}
		p.add(&replies[i])
		if p.at.reply = replies[i].Seq; p.full() {
			break
		}
	}
	return false, nil
}

// mergeCopy gives a reply that was also sent to the channel the reactions and pin of its copy there,
// because an export has only the reply.
func (p *pager) mergeCopy(ctx context.Context, reply *history.Message) error {
	if reply.CopySeq() == 0 {
		return nil
	}
	p.reads++
	next, err := p.s.Channels.Page(ctx, p.ref, history.PageQuery{Forward: true, After: reply.CopySeq() - 1, Limit: 1})
	if err != nil || len(next) == 0 || next[0].Target == nil || next[0].Target.ID != reply.ID {
		return err
	}
	reply.PinnedBy = cmp.Or(reply.PinnedBy, next[0].PinnedBy)
	reply.Reactions = slices.Clone(reply.Reactions)
	for _, r := range next[0].Reactions {
		i := slices.IndexFunc(reply.Reactions, func(own history.Reaction) bool { return own.Emoji == r.Emoji })
		if i < 0 {
			reply.Reactions = append(reply.Reactions, r)
			continue
		}
		users := slices.Concat(reply.Reactions[i].Users, r.Users)
		slices.Sort(users)
		reply.Reactions[i].Users = slices.Compact(users)
	}
	return nil
}

// tooNew reports whether m was posted after the export started. Without this bound, the export of a
// busy channel would never end.
func (p *pager) tooNew(m *history.Message) bool { return chat.Timestamp(m.TS) > p.Export.StartedTS }

func (p *pager) add(m *history.Message) {
	if m.Target != nil || m.IsDeleted() && m.ReplyCount == m.DeletedReplies {
		return
	}
	out := history.ToWire(p.ref.Channel, m)
	for i, r := range m.Reactions {
		out.Reactions[i].UserIDs = r.Users
	}
	p.bytes += paging.Size(&out)
	p.messages = append(p.messages, out)
}
