package inbox

import (
	"context"
	"math"

	"parley/cell/store/history"
	"parley/cell/store/readstate"
	"parley/cell/store/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// previewReplies is the number of replies shown with each thread in a list.
const previewReplies = 3

// ThreadState returns a user's state in a thread. It does not check that the root exists.
func (s *Service) ThreadState(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (chat.ThreadState, error) {
	t, err := s.loadThread(ctx, u, ch, root)
	if err != nil {
		return chat.ThreadState{}, err
	}
	return t.state(), nil
}

// Following is like ThreadState, for a root that a client names.
func (s *Service) Following(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (chat.ThreadState, error) {
	t, _, err := s.openThread(ctx, u, ch, root)
	if err != nil {
		return chat.ThreadState{}, err
	}
	return t.state(), nil
}

// openThread validates a root, and returns its thread and current number of replies.
func (s *Service) openThread(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (*thread, topology.Seq, error) {
	m, err := s.Channels.Get(ctx, refOf(u, ch), root)
	if err != nil {
		return nil, 0, err
	}
	if m.Root != "" {
		return nil, 0, problem.Field("message_id", "must be the ID of the thread's top-level message, not of a reply")
	}
	t, err := s.loadThread(ctx, u, ch, root)
	if err == nil && m.Author == u.ID && t.started == 0 && m.ReplyCount == 0 {
		t.started = 1 // the first reply will record this
	}
	return t, topology.Seq(m.ReplyCount), err
}

// updateThread stores records of a thread and returns its new state.
func (s *Service) updateThread(ctx context.Context, t *thread, rs ...readstate.Record) (chat.ThreadState, error) {
	if err := s.put(ctx, t.user, threadNotice(t.channel, t.root), rs...); err != nil {
		return chat.ThreadState{}, err
	}
	return s.ThreadState(ctx, t.user, t.channel, t.root)
}

// SetFollowing follows a thread from its next reply on, or unfollows it and marks it as read.
func (s *Service) SetFollowing(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID, follow bool) (chat.ThreadState, error) {
	t, replies, err := s.openThread(ctx, u, ch, root)
	if err != nil {
		return chat.ThreadState{}, err
	}
	if !follow {
		return s.updateThread(ctx, t, append(t.followRecords(false, replies), t.readRecord(replies))...)
	}
	after, following := t.subscription()
	if !following {
		after = replies
	}
	return s.updateThread(ctx, t, t.followRecords(true, after)...)
}

// MarkThreadRead marks a thread's replies up to last as read.
func (s *Service) MarkThreadRead(ctx context.Context, u readstate.User, ch topology.ChannelID, root, last topology.MessageID) (chat.ThreadState, error) {
	t, _, err := s.openThread(ctx, u, ch, root)
	if err != nil {
		return chat.ThreadState{}, err
	}
	if last == root {
		return t.state(), nil
	}
	reply, err := s.Channels.Get(ctx, refOf(u, ch), last)
	if problem.Is(err, problem.NotFound) || err == nil && reply.Root != root {
		err = problem.Field("last_read_message_id", "must be the ID of a reply in this thread")
	}
	if err != nil {
		return chat.ThreadState{}, err
	}
	state, err := s.updateThread(ctx, t, t.readRecord(reply.Seq))
	if err == nil {
		_, err = s.Unread.MarkRead(ctx, u.Place, u.ID, ch, last)
	}
	return state, err
}

// MarkUnread makes a message the first unread one of its channel, or a reply the first unread one
// of its thread, which the user then follows. It returns the channel's read state.
func (s *Service) MarkUnread(ctx context.Context, u readstate.User, ch topology.ChannelID, id topology.MessageID) (chat.ReadState, error) {
	m, err := s.Channels.Get(ctx, refOf(u, ch), id)
	if problem.Is(err, problem.NotFound) {
		err = problem.Field("message_id", "this channel has no such message")
	}
	if err != nil {
		return chat.ReadState{}, err
	}
	if m.Root == "" {
		return s.Unread.MarkUnread(ctx, u, ch, m.Seq)
	}
	t, replies, err := s.openThread(ctx, u, ch, m.Root)
	if err != nil {
		return chat.ReadState{}, err
	}
	t.resets, t.resetAt = t.resets+1, replies
	if err := s.put(ctx, u, threadNotice(ch, m.Root), append(t.followRecords(true, m.Seq-1), t.readRecord(m.Seq-1))...); err != nil {
		return chat.ReadState{}, err
	}
	return s.Unread.State(ctx, u.Place, u.ID, ch)
}

// MarkAllRead marks all of a user's channels, conversations and threads as read.
func (s *Service) MarkAllRead(ctx context.Context, u readstate.User) error {
	threads, _, err := s.threadsInAllChannels(ctx, u, PageQuery{Limit: math.MaxInt, Unread: true})
	if err != nil {
		return err
	}
	rs := make([]readstate.Record, len(threads))
	for i, t := range threads {
		rs[i] = t.readRecord(t.head())
	}
	if err := s.put(ctx, u, router.Notice{Kind: router.NoticeInbox}, rs...); err != nil {
		return err
	}
	return s.Unread.MarkChannelsRead(ctx, u)
}

func (s *Service) threadsInAllChannels(ctx context.Context, u readstate.User, q PageQuery) (_ []*thread, next string, _ error) {
	ms, err := s.Directory.AllChannelsOf(ctx, u.Place, u.ID)
	if err != nil {
		return nil, "", err
	}
	return s.listThreads(ctx, u, ms, q)
}

// Threads returns a page of a user's threads.
func (s *Service) Threads(ctx context.Context, u readstate.User, q PageQuery) (out chat.ThreadPage, err error) {
	threads, next, err := s.threadsInAllChannels(ctx, u, q)
	if err != nil {
		return out, err
	}
	out.Threads, out.Next, out.HasMore, err = loadPage(ctx, threads, next, (*thread).cursor, s.describeThread)
	return out, err
}

func (s *Service) describeThread(ctx context.Context, t *thread) (chat.Thread, error) {
	ref := refOf(t.user, t.channel)
	root, err := s.Channels.Get(ctx, ref, t.root)
	if err != nil {
		return chat.Thread{}, err
	}
	out := chat.Thread{ThreadState: t.state(), Root: history.ToWireFor(t.channel, &root, t.user.ID), LatestReplies: []chat.Message{}}
	replies, err := s.Channels.Thread(ctx, ref, t.root, topology.Seq(root.ReplyCount-min(root.ReplyCount, previewReplies)), previewReplies)
	for i := range replies {
		if !replies[i].IsDeleted() {
			out.LatestReplies = append(out.LatestReplies, history.ToWireFor(t.channel, &replies[i], t.user.ID))
		}
	}
	return out, err
}
