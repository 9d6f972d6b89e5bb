package directory

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// IsDirect reports whether the channel is a direct conversation.
func (c Channel) IsDirect() bool { return c.Participants != "" }

// ConversationName returns the channel name of the direct conversation between the given users.
// Users cannot put a colon in a name, so the unique index on names allows one conversation per set.
func ConversationName(us []topology.UserID) string {
	sum := sha256.Sum256([]byte(NewUserList(us)))
	return "dm:" + hex.EncodeToString(sum[:16])
}

// CreateConversation returns the direct conversation between by and others. If there is none, it
// creates one with the given ID, closed for all members, and adds its creation to the outbox.
func (d *Directory) CreateConversation(ctx context.Context, p topology.Place, id topology.ChannelID, by topology.UserID, others []topology.UserID) (Channel, error) {
	us := unique(append([]topology.UserID{by}, others...))
	if len(us) > chat.DMUsersMax {
		return Channel{}, problem.Field("user_ids", "must contain at most %d other users; create a private channel for a larger group", chat.DMUsersMax-1)
	}
	slices.Sort(us)
	if !slices.Equal(NewUserList(us).IDs(), us) { // an ID is empty or contains a space
		return Channel{}, errUnknownUser()
	}
	name := ConversationName(us)
	if row, err := d.ChannelByName(ctx, p, name); !problem.Is(err, problem.NotFound) {
		return row, err
	}
	row := Channel{ID: id, Name: name, Private: true, CreatedBy: by, CreatedTS: d.now().UnixMicro(), Participants: NewUserList(us)}
	err := d.tx(ctx, func(tx *txn) error { return d.insertConversation(ctx, tx, p, &row) })
	if problem.Is(err, problem.Conflict) { // a concurrent call created it
		return d.ChannelByName(ctx, p, name)
	}
	return row, err
}

func (d *Directory) insertConversation(ctx context.Context, tx *txn, p topology.Place, row *Channel) error {
	e := Entry{Place: p, Channel: row.ID, Kind: change.Created, Author: row.CreatedBy, Subjects: row.Participants.IDs(), At: d.now(), Blocks: true}
	if err := insertChannel(ctx, tx, p, row, e.Subjects); err != nil {
		return err
	}
	if err := checkGuestsMayTalk(ctx, tx, p, row.CreatedBy, e.Subjects); err != nil {
		return err
	}
	if err := insertOutbox(ctx, tx, &e); err != nil {
		return err
	}
	if err := insertMembers(ctx, tx, e); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, `UPDATE members SET direct = 1, closed = 1 WHERE workspace = $1 AND generation = $2 AND channel = $3`, p.Workspace, p.Generation, row.ID)
	if err != nil {
		return err
	}
	return touchChannel(ctx, tx, p, row.ID)
}

// Conversation is one user's view of a direct conversation.
type Conversation struct {
	Channel topology.ChannelID
	Closed  bool
	// OpenedAt is when the conversation was last opened for the user (µs). It strictly increases,
	// so it also identifies one attempt to close the conversation.
	OpenedAt int64
}

func scanConversation(s scanner) (c Conversation, err error) {
	err = s.Scan(&c.Channel, &c.Closed, &c.OpenedAt)
	return c, err
}

// Conversations returns a page of a user's direct conversations, sorted by channel. It omits empty
// ones that only other members have opened.
func (d *Directory) Conversations(ctx context.Context, p topology.Place, u topology.UserID, onlyOpen bool, after topology.ChannelID, limit int) ([]Conversation, error) {
	page := func(closed string) string { // one range of the index members_by_user
		return `SELECT channel, closed, opened_at FROM members WHERE workspace = $1 AND generation = $2 AND member = $3 AND closed = ` + closed + `
			AND channel > $4 AND direct = 1 AND opened_at + closed_seq > 0 ORDER BY channel LIMIT $5`
	}
	query := page("0")
	if !onlyOpen {
		query = `SELECT * FROM (` + query + `) AS o UNION ALL SELECT * FROM (` + page("1") + `) AS c ORDER BY channel LIMIT $5`
	}
	return queryAll(ctx, d, scanConversation, query, p.Workspace, p.Generation, u, after, ClampLimit(limit))
}

// notOpen selects the members for whom a conversation is closed or closing: $4, or all if it is empty.
const notOpen = ` WHERE workspace = $1 AND generation = $2 AND channel = $3 AND closed + closing > 0 AND $4 IN ('', member)`

// NeedsOpening reports whether a conversation is closed or closing for u or, if u is empty, for any
// member.
func (d *Directory) NeedsOpening(ctx context.Context, ref topology.ChannelRef, u topology.UserID) (bool, error) {
	rows, err := queryAll(ctx, d, scanConversation, `SELECT channel, closed, opened_at FROM members`+notOpen, ref.Workspace, ref.Generation, ref.Channel, u)
	return len(rows) > 0, err
}

// OpenConversation opens a conversation for u or, if u is empty, for all members, and cancels their
// unfinished closes. It returns the users whose channel lists changed or, with an error, may have.
func (d *Directory) OpenConversation(ctx context.Context, ref topology.ChannelRef, u, by topology.UserID) (opened []topology.UserID, err error) {
	if needed, err := d.NeedsOpening(ctx, ref, u); err != nil || !needed {
		return nil, err
	}
	now := d.now().UnixMicro()
	err = d.tx(ctx, func(tx *txn) error {
		opened = nil
		if err := lockForWrite(ctx, tx, ref.Place); err != nil {
			return err
		}
		rows, err := queryRows(ctx, tx, scanMemberRow, `SELECT `+memberColumns+` FROM members`+notOpen+` AND closed = 1`, ref.Workspace, ref.Generation, ref.Channel, u)
		if err != nil {
			return err
		}
		for _, m := range rows {
			opened = append(opened, m.user)
			c := UserChange{Kind: Gained, Channel: ref.Channel, By: by, At: now, OpenRev: m.ClosedRev}
			if err := recordConversationChange(ctx, tx, ref.Place, m.user, c); err != nil {
				return err
			}
		}
		return tx.exec(ctx, `UPDATE members SET closed = 0, closing = 0, opened_at = CASE WHEN opened_at < $5 THEN $5 ELSE opened_at + 1 END`+notOpen,
			ref.Workspace, ref.Generation, ref.Channel, u, now)
	})
	return opened, err
}

// BeginClose marks a user's conversations as closing, and returns those that were open. They stay
// open until FinishClose, so an abandoned close is harmless.
func (d *Directory) BeginClose(ctx context.Context, p topology.Place, u topology.UserID, chs []topology.ChannelID) (closing []Conversation, err error) {
	err = d.writeTx(ctx, p, func(tx *txn) error {
		args := []any{p.Workspace, p.Generation, u}
		from, and := tx.inList("channel", placeholders(&args, chs))
		closing, err = queryRows(ctx, tx, scanConversation, `UPDATE members SET closing = 1`+from+`
			WHERE workspace = $1 AND generation = $2 AND member = $3 AND direct = 1 AND closed = 0`+and+` RETURNING channel, closed, opened_at`, args...)
		return err
	})
	return closing, err
}

// Closing is a result of BeginClose, with the head that a later channel.Barrier returned.
type Closing struct {
	Conversation
	Rev topology.Rev
	Seq topology.Seq
}

// FinishClose closes the conversations that have not been opened since BeginClose. by is empty if
// the server closes them.
func (d *Directory) FinishClose(ctx context.Context, p topology.Place, u, by topology.UserID, cs []Closing) error {
	return d.writeTx(ctx, p, func(tx *txn) error {
		for _, c := range cs {
			if err := d.finishClose(ctx, tx, p, u, by, c); err != nil {
				return err
			}
		}
		return nil
	})
}

func (d *Directory) finishClose(ctx context.Context, tx *txn, p topology.Place, u, by topology.UserID, c Closing) error {
	const where = ` WHERE workspace = $1 AND generation = $2 AND channel = $3 AND member = $4 AND closing = 1 AND opened_at = $5`
	args := []any{p.Workspace, p.Generation, c.Channel, u, c.OpenedAt}
	rows, err := queryRows(ctx, tx, scanMemberRow, `SELECT `+memberColumns+` FROM members`+where, args...)
	if err != nil || len(rows) == 0 {
		return err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE members SET closed = 1, closing = 0, closed_rev = $6, closed_seq = $7`+where, append(args, c.Rev, c.Seq)...); err != nil {
		return err
	}
	return recordConversationChange(ctx, tx, p, u, UserChange{Kind: Lost, Channel: c.Channel, By: by, At: d.now().UnixMicro(), OpenRev: rows[0].ClosedRev, ClosedRev: c.Rev})
}

// recordConversationChange increments a user's urev and records the opening or closing under it.
func recordConversationChange(ctx context.Context, tx *txn, p topology.Place, u topology.UserID, c UserChange) error {
	urevs, err := incrementURevs(ctx, tx, p, []topology.UserID{u})
	if err != nil {
		return err
	}
	entry, err := nextChangeID(ctx, tx)
	if err != nil {
		return err
	}
	return tx.exec(ctx, `INSERT INTO user_changes (workspace, generation, member, urev, kind, channel, author, at, entry, direct, open_rev, closed_rev)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, 1, $10, $11)`, p.Workspace, p.Generation, u, urevs[0].urev, c.Kind, c.Channel, c.By, c.At, entry, c.OpenRev, c.ClosedRev)
}

// OpenConversation opens a conversation for one member or for all.
func (c *Cache) OpenConversation(ctx context.Context, ref topology.ChannelRef, u, by topology.UserID) ([]topology.UserID, error) {
	opened, err := c.Directory.OpenConversation(ctx, ref, u, by)
	inv := membersChanged(ref.Place, ref.Channel, opened)
	for i := range inv.Members {
		inv.Members[i].Opened = true
	}
	c.invalidateAfter(err, inv)
	return opened, err
}

// FinishClose closes a user's conversations.
func (c *Cache) FinishClose(ctx context.Context, p topology.Place, u, by topology.UserID, cs []Closing) error {
	err := c.Directory.FinishClose(ctx, p, u, by, cs)
	for _, closing := range cs {
		c.invalidateAfter(err, membersChanged(p, closing.Channel, []topology.UserID{u}))
	}
	return err
}

// AllChannelsOf returns all of a user's memberships. While the database is unavailable, it omits
// closed conversations, which are not cached. The caller must not modify the result.
func (c *Cache) AllChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	if ms, ok := c.withClosedConversations(ctx, userKey{p, u}); ok {
		return ms, nil
	}
	ms, err := c.Directory.AllChannelsOf(ctx, p, u)
	if isUnreachable(err) {
		return c.ChannelsOf(ctx, p, u)
	}
	c.Fresh().EnsureListCached(ctx, p, u)
	return ms, err
}
