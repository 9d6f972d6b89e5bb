package directory

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
)

// A guest sees only the channels that the guest is a member of, and only the users who share one of
// those channels or a direct conversation.

// sharesChannel returns a SQL condition that is true if the user whose ID is the given expression is
// visible to guest $3. The scalar subquery makes both databases look up one row per channel of the
// guest, even without table statistics.
func sharesChannel(user string) string {
	return `(` + user + ` = $3 OR EXISTS (SELECT 1 FROM members mine WHERE mine.workspace = $1 AND mine.generation = $2 AND mine.member = $3
		AND (SELECT 1 FROM members theirs WHERE theirs.workspace = $1 AND theirs.generation = $2 AND theirs.channel = mine.channel
			AND theirs.member = ` + user + `) IS NOT NULL))`
}

func visibleQuery(p topology.Place, guest topology.UserID, us []topology.UserID) (string, []any) {
	args := []any{p.Workspace, p.Generation, guest}
	return `SELECT wanted.column1 FROM ` + valuesTable(placeholders(&args, us)) + ` WHERE ` + sharesChannel(`wanted.column1`), args
}

func scanUserID(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }

// VisibleUsers returns the set of the given users whom a guest may see.
func (d *Directory) VisibleUsers(ctx context.Context, p topology.Place, guest topology.UserID, us []topology.UserID) (map[topology.UserID]bool, error) {
	rows, err := lookupAll(ctx, d, scanUserID, us, func(part []topology.UserID) (string, []any) { return visibleQuery(p, guest, part) })
	return collect.Set(rows), err
}

// UsersVisibleTo is like Users, for the users whom a guest may see. It reads one page of each of the
// guest's channels.
func (d *Directory) UsersVisibleTo(ctx context.Context, p topology.Place, guest, after topology.UserID, limit int) ([]User, error) {
	memberships, err := d.AllChannelsOf(ctx, p, guest)
	if err != nil {
		return nil, err
	}
	var ids []topology.UserID
	if guest > after {
		ids = append(ids, guest)
	}
	for _, m := range memberships {
		page, err := d.Members(ctx, p, m.Channel, after, limit)
		if err != nil {
			return nil, err
		}
		ids = append(ids, page...)
		slices.Sort(ids)
		ids = slices.Compact(ids)
		ids = ids[:min(len(ids), ClampLimit(limit))]
	}
	users, err := d.UsersByID(ctx, p, ids)
	if err != nil {
		return nil, err
	}
	out := make([]User, len(ids))
	for i, id := range ids {
		out[i] = users[id]
	}
	return out, nil
}

// memberScanMax is the largest total size of a guest's channels for which a user search may read all
// their members. A guest with more sees so many users that a walk of the search index ends early.
const memberScanMax = 2000

// visibleMatches is like matchingNames, for the users whom guest $3 may see. The query starts from the
// members of the guest's channels if every prefix has more matches than that, and otherwise from the
// search index.
func (d *Directory) visibleMatches(ctx context.Context, prefixes []string, args []any) (string, error) {
	const (
		own  = `(SELECT channel FROM members WHERE workspace = $1 AND generation = $2 AND member = $3)`
		list = ` FROM user_prefixes p WHERE p.workspace = $1 AND p.generation = $2 AND p.prefix = `
	)
	var fewer, matched string
	for _, prefix := range prefixes {
		fewer += ` AND n <= (SELECT COUNT(*) FROM (SELECT 1` + list + prefix + ` LIMIT ` + strconv.Itoa(memberScanMax) + `) AS some_matches)` //nolint:perfsprint // a few words
		matched += ` AND (SELECT 1` + list + prefix + ` AND p.name = users.name) IS NOT NULL`
	}
	scan := func(s scanner) (n int, err error) { err = s.Scan(&n); return n, err }
	rows, err := queryAll(ctx, d, scan, `SELECT 1 FROM (SELECT COALESCE(SUM(members), 0) AS n FROM channels
		WHERE workspace = $1 AND generation = $2 AND id IN `+own+`) AS total WHERE true`+fewer, args...)
	if len(rows) > 0 {
		return `SELECT name AS candidate FROM (SELECT member AS visible FROM members WHERE workspace = $1 AND generation = $2 AND channel IN ` + own + `
			UNION SELECT $3) AS known` + d.engine.joinByKey(`users`, `id`, `visible`) + matched + ` ORDER BY candidate`, nil
	}
	return `SELECT candidate FROM (` + matchingNames(prefixes) + `) AS unfiltered` + d.engine.joinByKey(`users`, `name`, `candidate`) +
		` AND ` + sharesChannel(`users.id`) + ` ORDER BY candidate`, err
}

// checkGuestsMayTalk returns an error if a new direct conversation would introduce a guest to a user
// whom the guest cannot see. To a guest who starts it, such a user does not exist.
func checkGuestsMayTalk(ctx context.Context, tx *txn, p topology.Place, by topology.UserID, us []topology.UserID) error {
	if sender, err := loadSetting(ctx, tx, p, SettingKey{Name: SettingReminderSender}); err != nil || sender != "" && sender == string(by) {
		return err // guests receive their reminders too
	}
	for _, id := range unique(append([]topology.UserID{by}, us...)) {
		user, err := loadUser(ctx, tx, p, id)
		if err != nil {
			return err
		}
		if !user.Guest {
			continue
		}
		query, args := visibleQuery(p, id, us)
		switch visible, err := queryRows(ctx, tx, scanUserID, query, args...); {
		case err != nil:
			return err
		case len(visible) == len(us):
		case id == by:
			return errUnknownUser()
		default:
			return problem.New(problem.Denied, "%s is a guest, and can only be in a conversation with users who share a channel; ask an admin to add everyone to one channel", user.Name)
		}
	}
	return nil
}

// UserChannels returns the channels of a user, sorted by name, without direct conversations.
func (d *Directory) UserChannels(ctx context.Context, p topology.Place, u topology.UserID) (out []Channel, err error) {
	err = d.call(ctx, func(ctx context.Context) (err error) {
		out, err = userChannels(ctx, d.read, p, u)
		return err
	})
	return out, err
}

func userChannels(ctx context.Context, db querier, p topology.Place, u topology.UserID) ([]Channel, error) {
	rows, err := queryRows(ctx, db, scanChannel, `SELECT `+channelColumns+` FROM channels WHERE workspace = $1 AND generation = $2 AND id IN
		(SELECT channel FROM members WHERE workspace = $1 AND generation = $2 AND member = $3 AND direct = 0)`, p.Workspace, p.Generation, u)
	slices.SortFunc(rows, func(a, b Channel) int { return cmp.Compare(a.Name, b.Name) })
	return rows, err
}

// SetGuestChannels makes a guest a member of exactly the given channels. It returns the channels
// that the guest joined or left, whose outboxes the caller should apply.
func (c *Cache) SetGuestChannels(ctx context.Context, p topology.Place, guest topology.UserID, channels []topology.ChannelID, by topology.UserID) (changed []topology.ChannelID, err error) {
	err = c.writeTx(ctx, p, func(tx *txn) error {
		user, err := loadUser(ctx, tx, p, guest)
		if err != nil {
			return err
		}
		if !user.Guest {
			return problem.New(problem.Conflict, "cannot replace the channels of %s, who is not a guest; change the role first", user.Name)
		}
		changed, err = replaceChannels(ctx, tx, p, guest, channels, by)
		return err
	})
	c.membershipsChanged(err, p, guest, changed)
	return changed, err
}

// replaceChannels makes u a member of exactly the wanted channels, and returns those that changed.
func replaceChannels(ctx context.Context, tx *txn, p topology.Place, u topology.UserID, wanted []topology.ChannelID, by topology.UserID) (changed []topology.ChannelID, err error) {
	current, err := userChannels(ctx, tx, p, u)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, ch := range wanted {
		row, err := lockChannel(ctx, tx, p, ch, "members")
		if problem.Is(err, problem.NotFound) || row.IsDirect() {
			return nil, problem.Field("channel_ids", "contains %.40q, which is not a channel of this workspace", ch)
		}
		var e Entry
		if err == nil {
			e, err = addMembers(ctx, tx, topology.ChannelRef{Place: p, Channel: ch}, []topology.UserID{u}, by, tx.now())
		}
		if problem.Is(err, problem.Conflict) {
			return nil, problem.New(problem.Conflict, "#%s: %s", row.Name, problem.Show(err))
		}
		if err != nil {
			return nil, err
		}
		if e.ID != 0 {
			changed, names = append(changed, ch), append(names, "added to #"+row.Name)
		}
	}
	kept := collect.Set(wanted)
	left := slices.DeleteFunc(current, func(row Channel) bool { return kept[row.ID] })
	if _, err := (departure{tx, p, u, by, tx.now()}).leave(ctx, left); err != nil {
		return nil, err
	}
	for _, row := range left {
		changed, names = append(changed, row.ID), append(names, "removed from #"+row.Name)
	}
	if len(changed) == 0 {
		return nil, nil
	}
	return changed, insertAudit(ctx, tx, p, AuditEntry{Actor: by, Action: "user.set_channels", Target: string(u), Detail: strings.Join(names, ", ")})
}

// membershipsChanged invalidates a user's memberships after a write that returned err.
func (c *Cache) membershipsChanged(err error, p topology.Place, u topology.UserID, channels []topology.ChannelID) {
	for _, ch := range channels {
		c.invalidateAfter(err, membersChanged(p, ch, []topology.UserID{u}))
	}
}
