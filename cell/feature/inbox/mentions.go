package inbox

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"parley/cell/change"
	"parley/cell/change/mention"
	"parley/cell/chat/unread"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/cell/store/readstate"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// unreadScanMax is the number of mentions that one request for unread mentions examines.
const unreadScanMax = 500

// listedMention is an entry in a user's list of mentions.
type listedMention struct {
	mentionRef

	channel topology.ChannelID
	unread  bool
}

func mentionCursor(m listedMention) string { return string(m.id) }

// reader holds a user's memberships.
type reader struct {
	readstate.User

	members []directory.Membership // sorted by channel
}

func (r reader) membership(ch topology.ChannelID) (directory.Membership, bool) {
	i, ok := slices.BinarySearchFunc(r.members, ch, func(m directory.Membership, ch topology.ChannelID) int {
		return cmp.Compare(m.Channel, ch)
	})
	if !ok {
		return directory.Membership{}, false
	}
	return r.members[i], true
}

// Mentions returns a page of the messages and replies that mention a user, newest first.
func (s *Service) Mentions(ctx context.Context, u readstate.User, q PageQuery) (out chat.MentionPage, err error) {
	r, err := s.loadReader(ctx, u)
	if err != nil {
		return out, err
	}
	if err := s.backfill(ctx, r); err != nil {
		return out, err
	}
	scan := q
	if q.Unread {
		scan.Limit = unreadScanMax
	}
	ms, next, err := s.scanMentions(ctx, r, scan)
	if err != nil {
		return out, err
	}
	if err := s.flagUnread(ctx, r, ms); err != nil {
		return out, err
	}
	ms = slices.DeleteFunc(ms, func(m listedMention) bool { return q.Unread && !m.unread })
	if ms, out.Next = pageOf(ms, q, mentionCursor); out.Next == "" {
		out.Next = next
	}
	out.Mentions, out.Next, out.HasMore, err = loadPage(ctx, ms, out.Next, mentionCursor, func(ctx context.Context, m listedMention) (chat.Mention, error) {
		current, err := s.Channels.Get(ctx, refOf(u, m.channel), m.id)
		if err == nil && !mayMention(current.Mentions, u.ID) {
			err = problem.New(problem.NotFound, "the message no longer mentions the user")
		}
		return chat.Mention{Message: history.ToWireFor(m.channel, &current, u.ID), Unread: m.unread}, err
	})
	return out, err
}

// mayMention reports whether entries have the user, the whole channel or any audience.
func mayMention(entries []topology.UserID, u topology.UserID) bool {
	owners := mention.ByOwner(entries)
	_, own := owners[u]
	_, shared := owners[change.MentionAll]
	return own || shared
}

// forOthers reports whether a record is the mention of audiences that the reader is not in.
func forOthers(ctx context.Context, reader *mention.Reader, r readstate.Record) (bool, error) {
	if r.User.ID != change.MentionAll || r.Kind != readstate.KindMention && r.Kind != readstate.KindThreadMention {
		return false, nil
	}
	m, _ := decodeMention(r.Value)
	if m.entries == "" {
		return false, nil
	}
	mentioned, err := reader.Mentioned(ctx, mention.Split(m.entries), m.id)
	return !mentioned, err
}

func (s *Service) loadReader(ctx context.Context, u readstate.User) (reader, error) {
	ms, err := s.Directory.AllChannelsOf(ctx, u.Place, u.ID)
	ms = slices.Clone(ms) // it may be cached, and in the database's order
	slices.SortFunc(ms, func(a, b directory.Membership) int { return cmp.Compare(a.Channel, b.Channel) })
	return reader{User: u, members: ms}, err
}

// unreadFrom returns the position from which mentions are unread in each of the channels ms.
func (s *Service) unreadFrom(
	ctx context.Context, u readstate.User, ms []directory.Membership,
) (map[topology.ChannelID]readstate.From, error) {
	marks, err := s.Store.MarksIn(ctx, u, collect.Map(ms, func(m directory.Membership) topology.ChannelID { return m.Channel }))
	return unread.Starts(ms, marks), err
}

// scanMentions merges the user's own mentions with those of the user's channels.
func (s *Service) scanMentions(ctx context.Context, r reader, q PageQuery) (out []listedMention, next string, err error) {
	if out, next, err = s.ownMentions(ctx, r, q); err != nil {
		return nil, "", err
	}
	qs := make([]readstate.Query, len(r.members))
	for i := range qs {
		qs[i] = channelQuery(r.Place, r.members[i].Channel, readstate.KindMention)
		qs[i].From, qs[i].Before, qs[i].Limit = next, q.After, q.Limit+1
	}
	found, err := s.Store.Records(ctx, qs)
	if err != nil {
		return nil, "", err
	}
	records := slices.Concat(found...)
	b, err := boundsOf(ctx, s, r.Place, records, channelOfRecord)
	if err != nil {
		return nil, "", err
	}
	for _, rs := range found {
		// The merge is complete only down to the last item, unless the rest of its channel has expired.
		if len(rs) > q.Limit && !b.expired(rs[q.Limit].Channel, topology.MessageID(rs[q.Limit].Item)) {
			next = max(next, rs[q.Limit].Item)
		}
	}
	shared, err := s.mentionsIn(ctx, r.User, slices.DeleteFunc(records, func(record readstate.Record) bool {
		return record.Item < next || b.expired(record.Channel, topology.MessageID(record.Item))
	}))
	if err != nil {
		return nil, "", err
	}
	out = append(slices.DeleteFunc(out, func(m listedMention) bool { return string(m.id) < next }), shared...)
	slices.SortFunc(out, func(a, b listedMention) int { return strings.Compare(string(b.id), string(a.id)) })
	if out = slices.CompactFunc(out, func(a, b listedMention) bool { return a.id == b.id }); len(out) > q.Limit {
		return out[:q.Limit], string(out[q.Limit-1].id), nil
	}
	return out, next, nil
}

// ownMentions returns the newest mentions that the user's own records list, and the last item that it read if more may
// follow. To fill the page, it skips up to about readstate.QueryLimitMax records, such as those of channels that the user has left.
func (s *Service) ownMentions(ctx context.Context, r reader, q PageQuery) (out []listedMention, last string, _ error) {
	query := readstate.Query{User: r.User, Kind: readstate.KindMention, Before: q.After, Limit: q.Limit + 1}
	for read := 0; len(out) <= q.Limit && read < readstate.QueryLimitMax; query.Limit = min(3*read, readstate.QueryLimitMax-read) {
		found, err := s.Store.Records(ctx, []readstate.Query{query})
		if err != nil {
			return nil, "", err
		}
		rs, more := found[0], len(found[0]) == query.Limit
		if more {
			read, query.Before = read+len(rs), rs[len(rs)-1].Item
		}
		rs, err = s.withoutExpired(ctx, r.Place, slices.DeleteFunc(rs, func(record readstate.Record) bool {
			_, member := r.membership(record.Channel)
			return !member
		}))
		if err != nil {
			return nil, "", err
		}
		ms, err := s.mentionsIn(ctx, r.User, rs)
		if out = append(out, ms...); err != nil || !more {
			return out, "", err
		}
	}
	return out, query.Before, nil
}

// mentionsIn returns the mentions of a user by others among records.
func (s *Service) mentionsIn(ctx context.Context, u readstate.User, records []readstate.Record) (out []listedMention, _ error) {
	reader := s.Unread.MentionReader(u)
	for _, record := range records {
		other, err := forOthers(ctx, reader, record)
		if err != nil {
			return nil, err
		}
		if m, ok := decodeMention(record.Value); ok && !other && m.author != u.ID {
			out = append(out, listedMention{mentionRef: m, channel: record.Channel})
		}
	}
	return out, nil
}

// flagUnread sets the unread flags. A mention in a reply from before thread tracking is also read
// once mention_count no longer includes it.
func (s *Service) flagUnread(ctx context.Context, r reader, ms []listedMention) error {
	ts, members := threadSet{}, map[topology.ChannelID]directory.Membership{}
	var qs []readstate.Query
	for _, m := range ms {
		members[m.channel], _ = r.membership(m.channel)
		if m.root != "" && ts[m.root] == nil {
			qs = append(qs, ts.get(r.User, m.channel, m.root).queries()...)
		}
	}
	if _, err := s.fill(ctx, r.User, ts, qs); err != nil {
		return err
	}
	from, err := s.unreadFrom(ctx, r.User, slices.Collect(maps.Values(members)))
	if err != nil {
		return err
	}
	for i, m := range ms {
		ms[i].unread = from[m.channel].Counts(m.headSeq, readstate.Mention{Rev: m.rev, Reply: m.root != ""}.StoredRev())
		if t := ts[m.root]; t != nil {
			ms[i].unread = m.seq > t.read() && (ms[i].unread || t.mentions[m.seq] > members[m.channel].JoinedRev)
		}
	}
	return nil
}
