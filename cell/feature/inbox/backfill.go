package inbox

import (
	"context"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
)

// backfillMax limits the messages that backfill reads for one user.
const backfillMax = 1000

// backfill adds the unread mentions that an older release indexed, without message IDs, to a user's
// list. It runs once per user.
func (s *Service) backfill(ctx context.Context, r reader) error {
	done, err := readstate.AllRecords(ctx, s.Store, readstate.Query{User: r.User, Kind: readstate.KindBackfilled})
	if err != nil || len(done) > 0 {
		return err
	}
	from, err := s.unreadFrom(ctx, r.User, r.members)
	if err != nil {
		return err
	}
	listed, err := readstate.CurrentMentions(ctx, s.Store, r.User, from)
	if err != nil {
		return err
	}
	var ms []readstate.Mention
	for ch, in := range listed {
		for _, m := range in[:min(len(in), backfillMax-len(ms))] {
			ms = append(ms, readstate.Mention{User: r.User, Channel: ch, Seq: m.Seq, Rev: m.Rev, Reply: m.Reply})
		}
	}
	if len(ms) == 0 { // avoid a write, which would fail while the journal is unavailable
		return nil
	}
	rs, err := loadEach(ctx, ms, func(ctx context.Context, m readstate.Mention) (readstate.Record, error) {
		c, err := s.findMentioning(ctx, m)
		// Version 0 loses to every record that is derived from the log.
		return readstate.Record{User: m.User, Channel: m.Channel, Kind: readstate.KindMention, Item: string(c.ID), Value: encodeMention(c.AsTarget(), "")}, err
	})
	if err != nil {
		return err
	}
	rs = append(rs, readstate.Record{User: r.User, Kind: readstate.KindBackfilled, Item: "mentions"})
	return s.Store.PutRecords(ctx, rs)
}

// findMentioning returns the message or reply that contains a mention, or NotFound if it is a reply
// that is too old for catch-up.
func (s *Service) findMentioning(ctx context.Context, m readstate.Mention) (change.Change, error) {
	ref := topology.ChannelRef{Place: m.User.Place, Channel: m.Channel}
	if !m.Reply {
		page, err := s.Channels.Page(ctx, ref, history.PageQuery{Before: m.Seq + 1, Limit: 1})
		if err != nil {
			return change.Change{}, err
		}
		if len(page) > 0 && page[0].Rev == m.Rev {
			return page[0].Change, nil
		}
	}
	es, err := s.Channels.Changes(ctx, ref, m.Rev-1, 1)
	if err != nil && !problem.Is(err, problem.Conflict) {
		return change.Change{}, err
	}
	if len(es) == 0 || !es[0].Kind.IsPost() {
		return change.Change{}, problem.New(problem.NotFound, "the reply is no longer in the channel's log")
	}
	return es[0].Change, nil
}
