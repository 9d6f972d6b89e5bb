package directory

import (
	"context"
	"math"
	"strings"

	"parley/internal/topology"
)

// UserQuery selects users for a list that is sorted by the names that clients show.
type UserQuery struct {
	Channel topology.ChannelID // its members; if empty, all users who are not deactivated
	Guest   topology.UserID    // if set, only the users whom this guest may see
	Text    string             // each word must be part of the display name, name or title
	After   string             // the SortKey of the last user of the previous page
	Limit   int
}

const (
	// walkMinPages is the number of pages that the candidates must fill for a walk of the sort keys to be worth trying.
	walkMinPages = 4
	// searchWalkMax limits the walk of a search. A scan in storage order costs several times less per user.
	searchWalkMax = 1000
)

// SortedUsers returns a page of users, sorted by display name, or else by name, ignoring case and accents.
//
// It walks the workspace's sort keys until the page is full, which is quick if many users match. Once that has cost as
// much as reading all candidates, such as the members of a small channel, it sorts those instead.
func (d *Directory) SortedUsers(ctx context.Context, p topology.Place, q UserQuery) ([]User, error) {
	if q.Limit = ClampLimit(q.Limit); q.Limit == 0 || !Storable(q.Text) {
		return nil, nil
	}
	if err := d.sortWorkspace(ctx, p, func(int) {}); err != nil { // a process of an earlier release may share the database
		return nil, err
	}
	budget, err := d.walkBudget(ctx, p, q)
	if err != nil {
		return nil, err
	}
	ids, done, err := d.walkSortKeys(ctx, p, &q, budget)
	if err == nil && !done {
		var rest []topology.UserID
		rest, err = d.sortCandidates(ctx, p, q)
		ids = append(ids, rest...)
	}
	if err != nil {
		return nil, err
	}
	users, err := d.UsersByID(ctx, p, ids)
	page := make([]User, 0, len(ids))
	for _, id := range ids {
		if u, ok := users[id]; ok {
			page = append(page, u)
			delete(users, id) // a user who was renamed between two queries may have been found twice
		}
	}
	return page, err
}

// walkBudget returns the number of sort keys that cost about as much to test as sortCandidates costs.
func (d *Directory) walkBudget(ctx context.Context, p topology.Place, q UserQuery) (int, error) {
	var query string
	args := []any{p.Workspace, p.Generation}
	switch {
	case q.Channel != "":
		query, args = `SELECT members FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`, append(args, q.Channel)
	case q.Guest != "": // testing a user costs one lookup per channel
		query = `SELECT COALESCE(CAST(AVG(members) AS BIGINT), 0) FROM ` + channelsOfMember(`$3`) + d.engine.joinByKey(`channels`, `id`, `joined`)
		args = append(args, q.Guest)
	case strings.TrimSpace(q.Text) != "":
		return searchWalkMax, nil
	default:
		return math.MaxInt, nil
	}
	rows, err := queryAll(ctx, d, ScanValue[int], query, args...)
	if err != nil || len(rows) == 0 || rows[0] < walkMinPages*q.Limit {
		return 0, err
	}
	return rows[0], nil
}

// walkSortKeys tests up to budget users in order, and returns those that match. Unless it is done, it leaves q as
// the query for the rest of the page.
func (d *Directory) walkSortKeys(ctx context.Context, p topology.Place, q *UserQuery, budget int) (ids []topology.UserID, done bool, _ error) {
	type row struct {
		id      topology.UserID
		key     string
		matches bool
	}
	scan := func(s scanner) (r row, err error) { err = s.Scan(&r.id, &r.key, &r.matches); return r, err }
	for batch := q.Limit; budget > 0; batch *= 2 {
		batch = min(ClampLimit(batch), budget)
		args, condition := q.filter(p)
		switch {
		case q.Channel != "":
			condition += ` AND (SELECT 1 FROM members m WHERE m.workspace = $1 AND m.generation = $2 AND channel = $3 AND member = person) IS NOT NULL`
		case q.Guest != "":
			condition += ` AND ` + sharesChannel(`person`)
		}
		rows, err := queryAll(ctx, d, scan, `SELECT person, sort_key, CASE WHEN `+condition+` THEN 1 ELSE 0 END FROM user_sort_keys
			WHERE workspace = $1 AND generation = $2 AND sort_key <> '' AND sort_key > `+placeholders(&args, []string{q.After})+`
			ORDER BY sort_key LIMIT `+placeholders(&args, []int{batch}), args...)
		if err != nil {
			return nil, false, err
		}
		for _, r := range rows {
			if q.After = r.key; !r.matches {
				continue
			}
			if ids, q.Limit = append(ids, r.id), q.Limit-1; q.Limit == 0 {
				return ids, true, nil
			}
		}
		if len(rows) < batch {
			return ids, true, nil
		}
		budget -= batch
	}
	return ids, false, nil
}

// sortCandidates reads all candidates, and returns a page of those that match.
func (d *Directory) sortCandidates(ctx context.Context, p topology.Place, q UserQuery) ([]topology.UserID, error) {
	const members = `SELECT member AS listed FROM members WHERE workspace = $1 AND generation = $2 AND channel `
	keys := ` AS known` + d.engine.joinByKey(`user_sort_keys`, `person`, `listed`)
	from := `user_sort_keys WHERE workspace = $1 AND generation = $2`
	switch {
	case q.Channel != "":
		from = `(` + members + `= $3)` + keys
	case q.Guest != "":
		from = `(` + members + `IN (SELECT joined FROM ` + channelsOfMember(`$3`) + `) UNION SELECT $3)` + keys
	}
	args, condition := q.filter(p)
	return queryAll(ctx, d, scanUserID, `SELECT person FROM `+from+` AND `+condition+` AND sort_key > `+placeholders(&args, []string{q.After})+`
		ORDER BY sort_key LIMIT `+placeholders(&args, []int{q.Limit}), args...)
}

// filter returns the condition on a candidate's row of user_sort_keys. Its arguments start with the workspace, the
// generation, and the channel or the guest if there is one.
func (q UserQuery) filter(p topology.Place) (args []any, condition string) {
	args, terms := []any{p.Workspace, p.Generation}, []string{`deactivated = 0`}
	switch {
	case q.Channel != "":
		args, terms = append(args, q.Channel), []string{`true`}
	case q.Guest != "":
		args = append(args, q.Guest)
	}
	for word := range strings.FieldsSeq(withoutAccents(q.Text)) {
		terms = append(terms, `search_text LIKE `+placeholders(&args, []string{"%" + likeEscaper.Replace(word) + "%"})+` ESCAPE '!'`)
	}
	return args, strings.Join(terms, ` AND `)
}
