package directory

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// AddMembers adds users to a channel. The returned entry lists those who were not already members.
// If all were, it is the zero Entry.
func (d *Directory) AddMembers(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID, now time.Time) (Entry, error) {
	return d.changeMembers(ctx, by, func(tx *txn) (Entry, error) {
		return addMembers(ctx, tx, topology.ChannelRef{Place: p, Channel: ch}, us, by, now)
	})
}

// changeMembers runs write in a transaction, and returns the outbox entry that it added or the zero Entry.
func (d *Directory) changeMembers(ctx context.Context, by topology.UserID, write func(*txn) (Entry, error)) (Entry, error) {
	if err := ValidateKey("by", string(by)); err != nil {
		return Entry{}, err
	}
	var e Entry
	err := d.tx(ctx, func(tx *txn) (err error) {
		e, err = write(tx)
		return err
	})
	if err != nil || e.ID == 0 {
		return Entry{}, err
	}
	return e, nil
}

func addMembers(ctx context.Context, tx *txn, ref topology.ChannelRef, us []topology.UserID, by topology.UserID, now time.Time) (Entry, error) {
	e := Entry{Place: ref.Place, Channel: ref.Channel, Kind: change.Joined, Author: by, At: now}
	row, err := lockChannel(ctx, tx, ref.Place, ref.Channel, "members")
	if err != nil {
		return e, err
	}
	us = unique(us)
	if err := checkUsersExist(ctx, tx, ref.Place, us); err != nil {
		return e, err
	}
	if e.Subjects, err = nonMembers(ctx, tx, ref.Place, ref.Channel, us); err != nil || len(e.Subjects) == 0 {
		return e, err
	}
	if row.Archived {
		return e, problem.New(problem.Conflict, "cannot add members to an archived channel; unarchive it first")
	}
	if err := appendOutbox(ctx, tx, &e, Gained); err != nil {
		return e, err
	}
	if err := replaceNotices(ctx, tx, e, row, chat.NoticeAdded, e.Subjects); err != nil {
		return e, err
	}
	return e, insertMembers(ctx, tx, e)
}

// RemoveMember removes a user from a channel. It returns the zero Entry if the user was not a
// member.
func (d *Directory) RemoveMember(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID, now time.Time) (Entry, error) {
	return d.changeMembers(ctx, by, func(tx *txn) (Entry, error) {
		return removeMember(ctx, tx, topology.ChannelRef{Place: p, Channel: ch}, u, by, now)
	})
}

func removeMember(ctx context.Context, tx *txn, ref topology.ChannelRef, u, by topology.UserID, now time.Time) (Entry, error) {
	row, err := lockChannel(ctx, tx, ref.Place, ref.Channel, "members")
	if err != nil || !Storable(string(u)) {
		return Entry{}, err
	}
	entries, err := departure{tx, ref.Place, u, by, now}.leave(ctx, []Channel{row})
	return FirstRow(entries, err, nil)
}

// lockChannel is like lockForWrite, and returns the row of a channel whose members or settings can
// be changed. what names the one that the caller changes.
func lockChannel(ctx context.Context, tx *txn, p topology.Place, ch topology.ChannelID, what string) (Channel, error) {
	if err := lockForWrite(ctx, tx, p); err != nil {
		return Channel{}, err
	}
	if !Storable(string(ch)) {
		return Channel{}, problem.New(problem.NotFound, "no such channel")
	}
	row, err := scanChannel(tx.QueryRowContext(ctx, `SELECT `+channelColumns+` FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`,
		p.Workspace, p.Generation, ch))
	if errors.Is(err, sql.ErrNoRows) {
		return row, problem.New(problem.NotFound, "no such channel")
	}
	return row, cmp.Or(err, row.checkChangeable(what))
}

// checkChangeable returns Conflict if the channel's members and settings are fixed. what names the one that the caller changes.
func (c Channel) checkChangeable(what string) error {
	switch {
	case c.Importing:
		return problem.New(problem.Conflict, "cannot change %s while the channel is being imported; try again when the import finishes", what)
	case c.IsDirect():
		return problem.New(problem.Conflict, "cannot change the %s of a direct conversation; close it, or start a new conversation or a private channel", what)
	}
	return nil
}

// nonMembers returns the given users who are not members of the channel, in input order.
func nonMembers(ctx context.Context, tx *txn, p topology.Place, ch topology.ChannelID, us []topology.UserID) ([]topology.UserID, error) {
	in := make(map[topology.UserID]bool)
	scan := func(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }
	for part := range slices.Chunk(us, maxQueryValues) {
		args := []any{p.Workspace, p.Generation, ch}
		ms, err := queryRows(ctx, tx, scan, `SELECT member`+lookupClause(&args, part, `members`, `channel = $3 AND member`), args...)
		if err != nil {
			return nil, err
		}
		for _, u := range ms {
			in[u] = true
		}
	}
	var out []topology.UserID
	for _, u := range us {
		if !in[u] {
			out = append(out, u)
		}
	}
	return out, nil
}

// insertMembers inserts a member row for each subject of an outbox entry.
func insertMembers(ctx context.Context, tx *txn, e Entry) error {
	for part := range slices.Chunk(e.Subjects, maxQueryValues) {
		args := []any{e.Place.Workspace, e.Place.Generation, e.Channel, e.pendingMarker()}
		var rows []string
		for _, u := range part {
			args = append(args, u)
			rows = append(rows, `($1, $2, $3, $`+strconv.Itoa(len(args))+`, $4, 0)`)
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO members (workspace, generation, channel, member, joined_seq, joined_rev) VALUES `+strings.Join(rows, ", "), args...)
		if err != nil {
			return err
		}
	}
	return adjustMemberCount(ctx, tx, e.Place, e.Channel, len(e.Subjects))
}

// pendingMarker returns the joined_seq value that member rows hold until the entry is completed.
func (e Entry) pendingMarker() int64 { return -int64(e.ID) } //nolint:gosec // the SQL counter stays below 2^63

func adjustMemberCount(ctx context.Context, tx *txn, p topology.Place, ch topology.ChannelID, delta int) error {
	return tx.exec(ctx, `UPDATE channels SET members = members + $4 WHERE workspace = $1 AND generation = $2 AND id = $3`,
		p.Workspace, p.Generation, ch, delta)
}

// appendOutbox assigns e an ID, inserts it into the outbox and records the change for the affected
// users (D2).
func appendOutbox(ctx context.Context, tx *txn, e *Entry, kind string) error {
	if err := insertOutbox(ctx, tx, e); err != nil {
		return err
	}
	return recordUserChanges(ctx, tx, *e, kind)
}

// insertOutbox assigns e an ID and inserts it into the outbox.
func insertOutbox(ctx context.Context, tx *txn, e *Entry) (err error) {
	if e.ID, err = nextChangeID(ctx, tx); err != nil {
		return err
	}
	e.LogKey = logKey(tx, *e)
	return storeEntries(ctx, tx, *e)
}

// logKey returns the LogKey for a new entry that has its ID. A restored log may have keys from another cluster, whose
// generations can equal ours.
func logKey(tx *txn, e Entry) string {
	if e.LogKey = ""; tx.locked.Timeline == 0 {
		return ""
	}
	return e.Key() + "-t" + strconv.FormatUint(uint64(tx.locked.Timeline), 10)
}

// storeEntries inserts entries that have IDs into the outbox.
func storeEntries(ctx context.Context, tx *txn, entries ...Entry) error {
	rows := make([][]any, len(entries))
	for i, e := range entries {
		subjects, err := json.Marshal(e.Subjects)
		if err != nil {
			return err
		}
		rows[i] = []any{
			e.ID, e.Place.Workspace, e.Place.Generation, e.Channel, e.Kind, e.Author, string(subjects), e.At.UnixMicro(),
			ClampInt64(e.AtRev), e.Settings, BoolToInt(e.Blocks), e.LogKey,
		}
	}
	return execSet(ctx, tx, entryColumns, rows, `INSERT INTO outbox (`+entryColumns+`) SELECT * FROM input`)
}

// recordUserChanges increments the urev of each user that an entry affects, and records the change
// under it. It enforces the channel limit, so it must run before the users' member rows are inserted.
func recordUserChanges(ctx context.Context, tx *txn, e Entry, kind string) error {
	for part := range slices.Chunk(e.Subjects, maxQueryValues) {
		urevs, err := incrementURevs(ctx, tx, e.Place, part)
		if err == nil && kind == Gained {
			err = checkChannelLimit(ctx, tx, e.Place, urevs)
		}
		if err != nil {
			return err
		}
		args := []any{e.Place.Workspace, e.Place.Generation, kind, e.Channel, e.Author, e.At.UnixMicro(), e.ID}
		var rows []string
		for _, r := range urevs {
			args = append(args, r.id, r.urev)
			rows = append(rows, `($1, $2, $`+strconv.Itoa(len(args)-1)+`, $`+strconv.Itoa(len(args))+`, $3, $4, $5, $6, $7)`)
		}
		_, err = tx.ExecContext(ctx, `INSERT INTO user_changes (workspace, generation, member, urev, kind, channel, author, at, entry) VALUES `+strings.Join(rows, ", "), args...)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkChannelLimit returns TooLarge if one of the users cannot join another channel. Every join
// increments the urev, so only users whose new urev exceeds the limit need their channels counted.
func checkChannelLimit(ctx context.Context, tx *txn, p topology.Place, urevs []userURev) error {
	var us []topology.UserID
	for _, r := range urevs {
		if r.urev > chat.UserChannelsMax {
			us = append(us, r.id)
		}
	}
	if len(us) == 0 {
		return nil
	}
	args := []any{p.Workspace, p.Generation}
	scan := func(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }
	query := `SELECT member` + lookupClause(&args, us, `members`, `closed = 0 AND direct = 0 AND member`) +
		` GROUP BY member HAVING COUNT(*) >= ` + strconv.Itoa(chat.UserChannelsMax) + ` LIMIT 1`
	full, err := queryRows(ctx, tx, scan, query, args...)
	if err != nil || len(full) == 0 {
		return err
	}
	user, err := loadUser(ctx, tx, p, full[0])
	if err != nil {
		return err
	}
	// Not Conflict, which callers take for a name in use or for a channel that they can skip.
	return problem.New(problem.TooLarge, "cannot add %s to a channel: a user can be in at most %d channels; they must leave one first", user.Name, chat.UserChannelsMax)
}

// incrementURevs increments and returns the urevs of the given users.
func incrementURevs(ctx context.Context, tx *txn, p topology.Place, us []topology.UserID) ([]userURev, error) {
	for _, u := range us {
		tx.listsChanged = append(tx.listsChanged, userKey{p, u})
	}
	args := []any{p.Workspace, p.Generation}
	from, and := tx.inList("id", placeholders(&args, us))
	out, err := queryRows(ctx, tx, scanURev, `UPDATE users SET urev = urev + 1`+from+`
		WHERE workspace = $1 AND generation = $2`+and+` RETURNING id, urev`, args...)
	if err == nil && len(out) != len(us) {
		err = errUnknownUser()
	}
	return out, err
}

const memberColumns = `member, channel, joined_seq, joined_rev, direct, closed, closed_seq, closed_rev`

// memberRow is a row of the members table.
type memberRow struct {
	Membership
	user topology.UserID
}

func scanMemberRow(s scanner) (m memberRow, err error) {
	var seq int64 // negative while the join is pending
	err = s.Scan(&m.user, &m.Channel, &seq, &m.JoinedRev, &m.Direct, &m.Closed, &m.ClosedSeq, &m.ClosedRev)
	m.Channel, m.JoinedSeq = intern(m.Channel), pendingSeq
	if seq >= 0 {
		m.JoinedSeq = topology.Seq(seq)
	}
	return m, err
}

func scanMembership(s scanner) (Membership, error) {
	m, err := scanMemberRow(s)
	return m.Membership, err
}

// AllChannelsOf returns all of a user's memberships, including closed conversations, sorted by
// channel.
func (d *Directory) AllChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	// With ORDER BY channel, SQLite would scan the workspace's memberships by primary key.
	ms, err := queryAll(ctx, d, scanMembership, `SELECT `+memberColumns+` FROM members WHERE workspace = $1 AND generation = $2 AND member = $3`, p.Workspace, p.Generation, u)
	slices.SortFunc(ms, compareChannels)
	return ms, err
}

// ChannelsOf returns a user's memberships, except closed conversations, sorted by channel.
func (d *Directory) ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]Membership, error) {
	lists, err := d.listBatcher.Do(ctx, p, u)
	return lists[u], err
}

// loadMemberships returns the memberships of the given users, except closed conversations.
func (d *Directory) loadMemberships(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID][]Membership, error) {
	us = filterStorable(us)
	out := make(map[topology.UserID][]Membership, len(us))
	switch len(us) {
	case 0:
		return out, nil
	case 1: // the common case
		ms, err := queryAll(ctx, d, scanMembership,
			`SELECT `+memberColumns+` FROM members WHERE workspace = $1 AND generation = $2 AND member = $3 AND closed = 0 ORDER BY channel`,
			p.Workspace, p.Generation, us[0])
		out[us[0]] = ms
		return out, err
	}
	args := []any{p.Workspace, p.Generation}
	rows, err := queryAll(ctx, d, scanMemberRow, `SELECT `+memberColumns+lookupClause(&args, us, `members`, `closed = 0 AND member`)+` ORDER BY member, channel`, args...)
	for len(rows) > 0 {
		u, n := rows[0].user, 1
		for n < len(rows) && rows[n].user == u {
			n++
		}
		ms := make([]Membership, n) // allocate per user, because the cache retains each list
		for i := range ms {
			ms[i] = rows[i].Membership
		}
		out[u], rows = ms, rows[n:]
	}
	return out, err
}

// Member returns a user's membership of a channel, or false if the user is not a member.
func (d *Directory) Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (Membership, bool, error) {
	m, err := queryOne(ctx, d, scanMembership, "not a member",
		`SELECT `+memberColumns+` FROM members WHERE workspace = $1 AND generation = $2 AND channel = $3 AND member = $4`,
		p.Workspace, p.Generation, ch, u)
	if problem.Is(err, problem.NotFound) {
		return Membership{}, false, nil
	}
	return m, err == nil, err
}

// Members returns a page of a channel's members, sorted by ID.
func (d *Directory) Members(ctx context.Context, p topology.Place, ch topology.ChannelID, after topology.UserID, limit int) ([]topology.UserID, error) {
	scan := func(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return intern(u), err }
	return queryAll(ctx, d, scan,
		`SELECT member FROM members WHERE workspace = $1 AND generation = $2 AND channel = $3 AND member > $4 ORDER BY member LIMIT $5`,
		p.Workspace, p.Generation, ch, after, ClampLimit(limit))
}

// MemberCount returns the number of members of a channel.
func (d *Directory) MemberCount(ctx context.Context, p topology.Place, ch topology.ChannelID) (int, error) {
	scan := func(s scanner) (n int, err error) { err = s.Scan(&n); return n, err }
	return queryOne(ctx, d, scan, "no such channel",
		`SELECT members FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, ch)
}
