package inbox

import (
	"context"
	"maps"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/cell/store/readstate"
	"parley/internal/collect"
	"parley/internal/topology"
)

// threadSet holds one user's threads by root.
type threadSet map[topology.MessageID]*thread

func (ts threadSet) get(u readstate.User, ch topology.ChannelID, root topology.MessageID) *thread {
	if ts[root] == nil {
		ts[root] = &thread{user: u, channel: ch, root: root}
	}
	return ts[root]
}

// userQueries selects a user's records for one thread, or for all threads if root is empty.
func userQueries(u readstate.User, root topology.MessageID) []readstate.Query {
	kinds := []readstate.Kind{readstate.KindFollow, readstate.KindThreadRead, readstate.KindStarted, readstate.KindReplied, readstate.KindThreadMention}
	qs := make([]readstate.Query, len(kinds))
	for i, kind := range kinds {
		qs[i] = readstate.Query{User: u, Kind: kind}.WithPrefix(string(root))
	}
	return qs
}

// query selects the thread's records of one kind that its channel owns.
func (t *thread) query(kind readstate.Kind) readstate.Query {
	return channelQuery(t.user.Place, t.channel, kind).WithPrefix(string(t.root))
}

func (t *thread) lastReplyQuery() readstate.Query {
	return channelQuery(t.user.Place, t.channel, readstate.KindLastReply).WithItem(string(t.root))
}

// queries selects all of the thread's records.
func (t *thread) queries() []readstate.Query {
	return append(userQueries(t.user, t.root), t.query(readstate.KindThreadMention), t.lastReplyQuery(), t.query(readstate.KindDeletedReply))
}

func rootOf(r readstate.Record) topology.MessageID {
	return topology.MessageID(r.Item[:min(len(r.Item), idLen)])
}

// fill adds the results of qs to ts. If a query reached its limit, threads older than horizon may
// lack records.
func (s *Service) fill(ctx context.Context, u readstate.User, ts threadSet, qs []readstate.Query) (horizon topology.MessageID, err error) {
	if len(qs) == 0 {
		return "", nil
	}
	found, err := s.Store.Records(ctx, qs)
	reader := s.Unread.MentionReader(u)
	for _, rs := range found {
		for _, r := range rs {
			if other, err := forOthers(ctx, reader, r); err != nil {
				return "", err
			} else if !other {
				ts.get(u, r.Channel, rootOf(r)).add(r)
			}
		}
		if len(rs) == readstate.QueryLimitMax {
			horizon = max(horizon, rootOf(rs[len(rs)-1]))
		}
	}
	return horizon, err
}

// loadThread returns a user's thread, or Denied if the user is not a member of its channel.
func (s *Service) loadThread(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (*thread, error) {
	m, err := s.requireMember(ctx, u, ch)
	if err != nil {
		return nil, err
	}
	t := &thread{user: u, channel: ch, root: root, joinedRev: m.JoinedRev}
	if _, err = s.fill(ctx, u, threadSet{root: t}, t.queries()); err != nil {
		return nil, err
	}
	return t, s.fillExpired(ctx, u, []*thread{t})
}

// listThreads returns a page of the threads that a user follows or has unread mentions in, latest reply
// first, and the next cursor. It looks for channel-wide mentions only in the channels ms.
func (s *Service) listThreads(
	ctx context.Context, u readstate.User, ms []directory.Membership, q PageQuery,
) (out []*thread, next string, _ error) {
	unlisted := func(t *thread) bool {
		state := t.state()
		return state.UnreadCount == 0 && (q.Unread || !state.Following || t.head() <= t.expired)
	}
	rest, err := s.candidateThreads(ctx, u, ms)
	if err != nil {
		return nil, "", err
	}
	rest = slices.DeleteFunc(rest, func(t *thread) bool { return q.After != "" && t.cursor() >= q.After || unlisted(t) })
	slices.SortFunc(rest, func(a, b *thread) int { return strings.Compare(b.cursor(), a.cursor()) })
	// The remaining reads can remove threads but not reorder them, so only those of the page need them.
	for n := min(q.Limit, len(rest)) + 1; len(rest) > 0 && len(out) <= q.Limit; n *= 2 {
		batch := rest[:min(n, len(rest))]
		rest = rest[len(batch):]
		if err := s.fillDeleted(ctx, u, batch); err != nil {
			return nil, "", err
		}
		// Filter first, so that read threads in closed conversations cause no membership lookups.
		if batch, err = s.inMemberChannels(ctx, u, ms, slices.DeleteFunc(batch, unlisted)); err != nil {
			return nil, "", err
		}
		if err := s.fillExpired(ctx, u, batch); err != nil {
			return nil, "", err
		}
		out = append(out, slices.DeleteFunc(batch, unlisted)...)
	}
	out, next = pageOf(out, q, (*thread).cursor)
	return out, next, nil
}

// candidateThreads returns the threads that a user may follow or have unread mentions in, with their latest replies.
func (s *Service) candidateThreads(ctx context.Context, u readstate.User, ms []directory.Membership) ([]*thread, error) {
	ts, qs := threadSet{}, slices.Grow(userQueries(u, ""), len(ms))
	for i := range ms {
		qs = append(qs, channelQuery(u.Place, ms[i].Channel, readstate.KindThreadMention))
	}
	horizon, err := s.fill(ctx, u, ts, qs)
	if err != nil {
		return nil, err
	}
	out := slices.DeleteFunc(slices.Collect(maps.Values(ts)), func(t *thread) bool {
		state := t.state()
		return t.root < horizon || !state.Following && state.MentionCount == 0
	})
	_, err = s.fill(ctx, u, ts, collect.Map(out, (*thread).lastReplyQuery))
	return out, err
}

// fillDeleted adds the deleted replies of the unread threads.
func (s *Service) fillDeleted(ctx context.Context, u readstate.User, threads []*thread) error {
	ts := threadSet{}
	var qs []readstate.Query
	for _, t := range threads {
		if t.state().UnreadCount > 0 {
			ts[t.root], qs = t, append(qs, t.query(readstate.KindDeletedReply))
		}
	}
	_, err := s.fill(ctx, u, ts, qs)
	return err
}

// inMemberChannels returns the threads whose channel the user is a member of, and sets their
// joinedRev. It looks up the channels that are not in known.
func (s *Service) inMemberChannels(ctx context.Context, u readstate.User, known []directory.Membership, ts []*thread) ([]*thread, error) {
	members := make(map[topology.ChannelID]*directory.Membership, len(known))
	for i := range known {
		members[known[i].Channel] = &known[i]
	}
	var out []*thread
	for _, t := range ts {
		if _, checked := members[t.channel]; !checked {
			m, ok, err := s.Directory.Member(ctx, u.Place, t.channel, u.ID)
			if err != nil {
				return nil, err
			}
			if members[t.channel] = nil; ok {
				members[t.channel] = &m
			}
		}
		if m := members[t.channel]; m != nil {
			t.joinedRev = m.JoinedRev
			out = append(out, t)
		}
	}
	return out, nil
}
