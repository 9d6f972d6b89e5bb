package directory

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
)

const userColumns = `id, name, display_name, admin, owner, guest, bot, role_changed, inactive, signed_out, COALESCE((SELECT string_agg(s.id, ' ') FROM signins s
	WHERE s.workspace = users.workspace AND s.generation = users.generation AND s.person = users.id AND s.ended > 0), ''), ` + profileColumns

func scanUser(s scanner) (u User, err error) {
	p := &u.Profile
	err = s.Scan(&u.ID, &u.Name, &u.DisplayName, &u.Admin, &u.Owner, &u.Guest, &u.Bot, &u.RoleChanged, &u.Inactive, &u.SignedOut, &u.Ended,
		&p.Version, &p.Title, &p.TimeZone, &p.Status.Text, &p.Status.Emoji, &p.Status.Expires,
		&p.Away, &p.DND.SnoozeUntil, &p.DND.Schedule.Days, &p.DND.Schedule.Start, &p.DND.Schedule.End, &p.Avatar, &p.Pronouns, &p.Phone)
	return u, err
}

// BoolToInt returns the stored form of a flag.
func BoolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// User returns one user, or NotFound.
func (d *Directory) User(ctx context.Context, p topology.Place, u topology.UserID) (User, error) {
	users, err := d.userBatcher.Do(ctx, p, u)
	user, ok := users[u]
	if err == nil && !ok {
		err = problem.New(problem.NotFound, "no such user")
	}
	return user, err
}

// UsersByID returns the given users, omitting unknown ones. It is never served from a cache.
func (d *Directory) UsersByID(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]User, error) {
	out := make(map[topology.UserID]User, len(us))
	for part := range slices.Chunk(us, maxBatchSize) {
		rows, err := d.loadUsers(ctx, p, part)
		if err != nil {
			return nil, err
		}
		maps.Copy(out, rows)
	}
	return out, nil
}

// loadUsers is like UsersByID, for as many users as fit in one query.
func (d *Directory) loadUsers(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]User, error) {
	us = filterStorable(us)
	out := make(map[topology.UserID]User, len(us))
	if len(us) == 0 {
		return out, nil
	}
	args := []any{p.Workspace, p.Generation}
	query := d.selectUsers(userColumns, `id`, placeholders(&args, us))
	rows, err := queryKeys(ctx, d, scanUser, query, args...)
	for _, u := range rows {
		out[u.ID] = u
	}
	return out, err
}

// selectUsers returns a query for the users whose column matches one of the given placeholders.
func (d *Directory) selectUsers(columns, column, values string) string {
	return `SELECT ` + columns + ` FROM ` + valuesTable(values) + d.engine.joinByKey(`users`, column, `wanted.column1`)
}

// Users returns a page of users, sorted by ID.
func (d *Directory) Users(ctx context.Context, p topology.Place, after topology.UserID, limit int) ([]User, error) {
	return queryAll(ctx, d, scanUser,
		`SELECT `+userColumns+` FROM users WHERE workspace = $1 AND generation = $2 AND id > $3 ORDER BY id LIMIT $4`,
		p.Workspace, p.Generation, after, ClampLimit(limit))
}

type userURev struct {
	id   topology.UserID
	urev topology.URev
}

func scanURev(s scanner) (r userURev, err error) { err = s.Scan(&r.id, &r.urev); return r, err }

// URevs returns the urevs of the given users, omitting unknown users.
func (d *Directory) URevs(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]topology.URev, error) {
	out := make(map[topology.UserID]topology.URev, len(us))
	us = filterStorable(us)
	for part := range slices.Chunk(us, maxQueryValues) {
		args := []any{p.Workspace, p.Generation}
		rows, err := queryAll(ctx, d, scanURev, `SELECT id, urev`+lookupClause(&args, part, `users`, `id`), args...)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			out[r.id] = r.urev
		}
	}
	return out, nil
}

// UserChanges returns the changes to a user's channel list after a urev, in ascending order.
func (d *Directory) UserChanges(ctx context.Context, p topology.Place, u topology.UserID, after topology.URev, limit int) ([]UserChange, error) {
	scan := func(s scanner) (c UserChange, err error) {
		err = s.Scan(&c.URev, &c.Kind, &c.Channel, &c.By, &c.At, &c.Direct, &c.OpenRev, &c.ClosedRev)
		return c, err
	}
	return queryAll(ctx, d, scan,
		`SELECT urev, kind, channel, author, at, direct, open_rev, closed_rev FROM user_changes
		 WHERE workspace = $1 AND generation = $2 AND member = $3 AND urev > $4 ORDER BY urev LIMIT $5`,
		p.Workspace, p.Generation, u, ClampInt64(after), ClampLimit(limit))
}

// placeholders adds values to args and returns "$n, $n+1, …" for them.
func placeholders[T any](args *[]any, values []T) string {
	var b strings.Builder
	for i, v := range values {
		if i > 0 {
			b.WriteString(", ")
		}
		*args = append(*args, v)
		b.WriteByte('$')
		b.WriteString(strconv.Itoa(len(*args)))
	}
	return b.String()
}

// lookupClause returns the FROM and WHERE clauses that select a table's rows whose column has one
// of the given values. args must start with the workspace and generation, and the values are
// appended to it.
//
// IN would be simpler, but without table statistics, as during a first import, Postgres assumes
// that the workspace is small and compares every row with every value. It does the same for an
// inner join, and the COALESCE stops the planner from reducing this left join to one.
func lookupClause[T any](args *[]any, values []T, table, column string) string {
	return ` FROM ` + valuesTable(placeholders(args, values)) + ` LEFT JOIN ` + table + ` ON ` + column + ` = wanted.column1
		AND workspace = $1 AND generation = $2 WHERE COALESCE(workspace, '') <> ''`
}

// valuesTable turns a list of placeholders into a one-column table named wanted.
func valuesTable(values string) string {
	return `(VALUES (` + strings.ReplaceAll(values, ", ", "), (") + `)) AS wanted`
}

// checkUsersExist returns an error unless all the users belong to the workspace.
func checkUsersExist(ctx context.Context, tx *txn, p topology.Place, us []topology.UserID) error {
	if len(filterStorable(us)) < len(us) {
		return errUnknownUser()
	}
	for part := range slices.Chunk(us, maxQueryValues) {
		args := []any{p.Workspace, p.Generation}
		var n int
		err := tx.QueryRowContext(ctx, `SELECT COUNT(DISTINCT id)`+lookupClause(&args, part, `users`, `id`), args...).Scan(&n)
		if err != nil {
			return err
		}
		if n != len(part) {
			return errUnknownUser()
		}
	}
	return nil
}

func errUnknownUser() error {
	return problem.Field("user_ids", "contains a user who is not in this workspace")
}
