package directory

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const channelColumns = `id, number, name, topic, private, importing, import_digest, origin, created_by, created_ts,
	participants, archived, is_default, announcement, posters, bookmarks_version`

func scanChannel(s scanner) (c Channel, err error) {
	err = s.Scan(&c.ID, &c.Number, &c.Name, &c.Topic, &c.Private, &c.Importing, &c.ImportDigest, &c.Origin, &c.CreatedBy, &c.CreatedTS,
		&c.Participants, &c.Archived, &c.Default, &c.Announcement, &c.Posters, &c.BookmarksVersion)
	return c, err
}

// isBlocked is a SQL expression for Channel.Blocked.
const isBlocked = `EXISTS (SELECT 1 FROM outbox o WHERE o.workspace = c.workspace AND o.generation = c.generation AND o.channel = c.id AND o.blocks = 1)`

// selectWithPending selects channels together with the state of their pending outbox entries.
const selectWithPending = `SELECT ` + channelColumns + `, ` + isDeleting + `, ` + isBlocked + ` FROM channels c WHERE workspace = $1 AND generation = $2`

func scanWithPending(s scanner) (Channel, error) {
	var blocked bool
	c, err := scanDeleting(extraScanner{s, []any{&blocked}})
	c.Blocked = blocked
	return c, err
}

// ToWire returns the channel in the form that clients receive.
func (c Channel) ToWire(isMember bool, members int) chat.Channel {
	out := chat.Channel{
		ID: c.ID, Name: c.Name, Topic: c.Topic, Private: c.Private, CreatedBy: c.CreatedBy, CreatedTS: chat.Timestamp(c.CreatedTS),
		IsMember: isMember, MemberCount: members, UserIDs: c.Participants.IDs(),
		Archived: c.Archived, Default: c.Default, Announcement: c.Announcement, Posters: c.Posters.IDs(), BookmarksVersion: c.BookmarksVersion,
	}
	switch {
	case len(out.UserIDs) > 2:
		out.Kind = chat.KindGroupDM
	case c.IsDirect():
		out.Kind = chat.KindDM
	}
	return out
}

// numberBits is the size of a channel's number in a message id.
const numberBits = 40

// CreateChannel creates a channel with its initial members and assigns its number. It returns
// Conflict if the name is taken.
func (d *Directory) CreateChannel(ctx context.Context, p topology.Place, ch Channel, members []topology.UserID) (Channel, Entry, error) {
	err := errors.Join(ValidateKey("id", string(ch.ID)), ValidateKey("name", ch.Name), ValidateText("topic", ch.Topic), ValidateText("import_digest", ch.ImportDigest), ValidateText("origin", ch.Origin), ValidateKey("created_by", string(ch.CreatedBy)))
	if err != nil {
		return Channel{}, Entry{}, err
	}
	e := Entry{Place: p, Channel: ch.ID, Kind: change.Created, Author: ch.CreatedBy, Subjects: unique(members), At: d.now()}
	err = d.tx(ctx, func(tx *txn) error {
		if err := insertChannel(ctx, tx, p, &ch, e.Subjects); err != nil {
			return err
		}
		if err := appendOutbox(ctx, tx, &e, Gained); err != nil {
			return err
		}
		if err := recordChannelEvents(ctx, tx, p, ch.CreatedBy, Channel{}, ch); err != nil {
			return err
		}
		return insertMembers(ctx, tx, e)
	})
	if err != nil {
		return Channel{}, Entry{}, err
	}
	return ch, e, nil
}

// insertChannel locks the workspace, validates a new channel and its members, and inserts the
// channel's row with a new number.
func insertChannel(ctx context.Context, tx *txn, p topology.Place, ch *Channel, members []topology.UserID) error {
	if err := lockForWrite(ctx, tx, p); err != nil {
		return err
	}
	if err := checkUsersExist(ctx, tx, p, members); err != nil {
		return err
	}
	if err := checkNameFree(ctx, tx, p, *ch); err != nil {
		return err
	}
	taken, err := exists(ctx, tx, `SELECT 1 FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, ch.ID)
	if err != nil {
		return err
	}
	if taken {
		return errNameTaken(ch.Name)
	}
	if ch.Number, err = freeNumber(ctx, tx, p); err != nil {
		return err
	}
	var args []any
	values := placeholders(&args, []any{
		p.Workspace, p.Generation, norm.NFC.String(ch.Name),
		ch.ID, ch.Number, ch.Name, ch.Topic, BoolToInt(ch.Private), BoolToInt(ch.Importing), ch.ImportDigest, ch.Origin, ch.CreatedBy, ch.CreatedTS,
		ch.Participants, BoolToInt(ch.Archived), BoolToInt(ch.Default), BoolToInt(ch.Announcement), ch.Posters, ch.BookmarksVersion,
	})
	return tx.exec(ctx, `INSERT INTO channels (workspace, generation, normalized, `+channelColumns+`) VALUES (`+values+`)`, args...)
}

// freeNumber returns a random number that no channel of the workspace uses. With 100,000 channels,
// one attempt in ten million collides.
func freeNumber(ctx context.Context, tx *txn, p topology.Place) (uint64, error) {
	for {
		var b [8]byte
		_, _ = rand.Read(b[:]) // crypto/rand's Read never fails
		n := binary.BigEndian.Uint64(b[:]) & (1<<numberBits - 1)
		var taken int
		err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM channels WHERE workspace = $1 AND generation = $2 AND number = $3`,
			p.Workspace, p.Generation, n).Scan(&taken)
		if err != nil {
			return 0, err
		}
		if n > 0 && taken == 0 {
			return n, nil
		}
	}
}

// Channel returns a channel's row, even while the channel is being imported.
func (d *Directory) Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (Channel, error) {
	return queryOne(ctx, d, scanWithPending, "no such channel", selectWithPending+` AND id = $3`, p.Workspace, p.Generation, ch)
}

// channelsByID returns the rows of the given channels, omitting those that do not exist.
func (d *Directory) channelsByID(ctx context.Context, p topology.Place, ids []topology.ChannelID) ([]Channel, error) {
	args := []any{p.Workspace, p.Generation}
	return queryAll(ctx, d, scanWithPending, selectWithPending+` AND id IN (`+placeholders(&args, ids)+`)`, args...)
}

// ChannelFilter selects the channels that FindChannels returns.
type ChannelFilter struct {
	All  bool   // include private channels that the user is not a member of
	Mine bool   // only channels that the user is a member of
	Name string // only channels whose name contains this string

	Member topology.UserID // only channels that this other user is a member of
}

// ListChannels returns a page of the channels visible to a user, sorted by name: public channels
// and the user's own, or all channels for an admin. It omits direct conversations and channels that
// are being imported.
func (d *Directory) ListChannels(ctx context.Context, p topology.Place, u topology.UserID, admin bool, after string, limit int) ([]Channel, error) {
	return d.FindChannels(ctx, p, u, ChannelFilter{All: admin}, after, limit)
}

// likeEscaper escapes the wildcards of a LIKE pattern.
var likeEscaper = strings.NewReplacer(`!`, `!!`, `%`, `!%`, `_`, `!_`) //nolint:gochecknoglobals // a constant table

// membershipSortMax is the most memberships that FindChannels reads and sorts. A user who has more is in so many of the
// workspace's channels that a walk of their names soon fills a page.
const membershipSortMax = 500

// FindChannels is like ListChannels, but applies a filter.
func (d *Directory) FindChannels(ctx context.Context, p topology.Place, u topology.UserID, f ChannelFilter, after string, limit int) ([]Channel, error) {
	hasMember := func(user string) string {
		return `EXISTS (SELECT 1 FROM members m WHERE m.workspace = $1 AND m.generation = $2 AND m.channel = channels.id AND m.member = ` + user + `)`
	}
	if !Storable(string(f.Member)) {
		return nil, nil
	}
	args := []any{p.Workspace, p.Generation, after, BoolToInt(f.All), u, ClampLimit(limit)}
	from, which := `channels WHERE workspace = $1 AND generation = $2`, ` AND (private = 0 OR $4 = 1 OR `+hasMember(`$5`)+`)`
	var member topology.UserID // a user whom every result has, and that user's placeholder
	var placeholder string
	if f.Mine {
		member, placeholder = u, `$5`
		which += ` AND ` + hasMember(placeholder)
	}
	if f.Member != "" {
		member, placeholder = f.Member, placeholders(&args, []topology.UserID{f.Member})
		which += ` AND ` + hasMember(placeholder)
	}
	if placeholder != "" {
		many, err := queryAll(ctx, d, ScanValue[int], `SELECT 1 FROM `+channelsOfMember(`$3`)+` LIMIT 1 OFFSET $4`,
			p.Workspace, p.Generation, member, membershipSortMax)
		if err != nil {
			return nil, err
		}
		if len(many) == 0 {
			from = channelsOfMember(placeholder) + d.engine.joinByKey(`channels`, `id`, `joined`)
		}
	}
	if f.Name != "" {
		pattern := "%" + strings.ReplaceAll(likeEscaper.Replace(strings.ToLower(f.Name)), " ", "_") + "%" // a space matches any separator
		like := func(pattern string) string { return ` LIKE ` + placeholders(&args, []string{pattern}) + ` ESCAPE '!'` }
		which += ` AND (name` + like(pattern) + ` OR normalized` + like(norm.NFC.String(pattern)) + `)`
	}
	return queryAll(ctx, d, scanChannel,
		`SELECT `+channelColumns+` FROM `+from+` AND participants = '' AND name > $3 AND importing = 0`+which+` ORDER BY name LIMIT $6`, args...)
}

// channelsOfMember returns a table whose column joined has the channels and direct conversations of the user with the
// given placeholder.
func channelsOfMember(user string) string {
	return `(SELECT channel AS joined FROM members WHERE workspace = $1 AND generation = $2 AND member = ` + user + `) AS own`
}

// AllChannels returns a page of all channels and direct conversations, sorted by name, for
// maintenance tasks. It omits channels that are being imported.
func (d *Directory) AllChannels(ctx context.Context, p topology.Place, after string, limit int) ([]Channel, error) {
	return queryAll(ctx, d, scanChannel,
		`SELECT `+channelColumns+` FROM channels WHERE workspace = $1 AND generation = $2 AND name > $3 AND importing = 0 ORDER BY name LIMIT $4`,
		p.Workspace, p.Generation, after, ClampLimit(limit))
}

// Imports returns a page of the channels created by finished or running imports, sorted by name.
// It names a direct conversation after its ID, because the stored name would tell an admin whether
// the members already had a conversation.
func (d *Directory) Imports(ctx context.Context, p topology.Place, after string, limit int) ([]Channel, error) {
	const (
		prefix   = "dm:"
		imported = `SELECT ` + channelColumns + ` FROM channels WHERE workspace = $1 AND generation = $2 AND import_digest <> '' AND `
	)
	rows, err := queryAll(ctx, d, scanChannel, imported+`participants = '' AND name > $3 ORDER BY name LIMIT $4`, p.Workspace, p.Generation, after, ClampLimit(limit))
	afterID, inRange := strings.CutPrefix(max(after, prefix), prefix)
	if err != nil || !inRange {
		return rows, err
	}
	direct, err := queryAll(ctx, d, scanChannel, imported+`participants <> '' AND id > $3 ORDER BY id LIMIT $4`, p.Workspace, p.Generation, afterID, ClampLimit(limit))
	for i := range direct {
		direct[i].Name = prefix + string(direct[i].ID)
	}
	rows = append(rows, direct...)
	slices.SortFunc(rows, func(a, b Channel) int { return strings.Compare(a.Name, b.Name) })
	return rows[:min(len(rows), ClampLimit(limit))], err
}

// FinishImport makes an imported channel visible. It is idempotent.
func (d *Directory) FinishImport(ctx context.Context, p topology.Place, ch topology.ChannelID) error {
	return d.writeTx(ctx, p, func(tx *txn) error {
		if !Storable(string(ch)) {
			return problem.New(problem.NotFound, "no such channel")
		}
		done, err := tx.ExecContext(ctx, `UPDATE channels SET importing = 0 WHERE workspace = $1 AND generation = $2 AND id = $3`,
			p.Workspace, p.Generation, ch)
		if err != nil {
			return err
		}
		if n, err := done.RowsAffected(); err != nil || n == 0 {
			return errors.Join(err, problem.New(problem.NotFound, "no such channel"))
		}
		return nil
	})
}

// unique removes duplicates, preserving order.
func unique(us []topology.UserID) []topology.UserID {
	seen := make(map[topology.UserID]bool, len(us))
	var out []topology.UserID
	for _, u := range us {
		if !seen[u] {
			seen[u] = true
			out = append(out, u)
		}
	}
	return out
}
