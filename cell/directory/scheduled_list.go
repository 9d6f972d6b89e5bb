package directory

import (
	"cmp"
	"context"
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// ScheduledPosition is an item's position in a list, which is sorted by Due and then by ID.
type ScheduledPosition struct {
	Due int64
	ID  string
}

// ScheduledQuery selects a page of a user's items. A zero field matches every item.
type ScheduledQuery struct {
	After   ScheduledPosition
	ID      string
	Kinds   []string
	Channel topology.ChannelID
	Limit   int
}

// ScheduledPage returns a page of a user's items, earliest first and without Rich, and the After of the next
// page if there is one. It reads only the texts of the page, which have at most chat.PageBytesMax.
func (d *Directory) ScheduledPage(ctx context.Context, p topology.Place, u topology.UserID, q ScheduledQuery) (_ []Scheduled, next *ScheduledPosition, _ error) {
	sizes, err := d.scheduledSizes(ctx, p, u, q)
	if err != nil {
		return nil, nil, err
	}
	var ids []string
	room := chat.PageBytesMax
	for i, s := range sizes {
		if room -= s.bytes; i > 0 && (room < 0 || i == q.Limit) {
			next = &sizes[i-1].ScheduledPosition
			break
		}
		ids = append(ids, s.ID)
	}
	items, err := lookupAll(ctx, d, scanScheduled, ids, func(part []string) (string, []any) {
		args := []any{p.Workspace, p.Generation}
		query := `SELECT ` + scheduledListColumns + `, ''` + lookupClause(&args, part, scheduledTable, `id`)
		return query, args
	})
	slices.SortFunc(items, func(a, b Scheduled) int { return cmp.Or(cmp.Compare(a.Due, b.Due), cmp.Compare(a.ID, b.ID)) })
	return items, next, err
}

type scheduledSize struct {
	ScheduledPosition

	bytes int
}

// scheduledSizes returns the text sizes of the matching items, of which a user has at most
// chat.ScheduledPerUserMax. Neither database reads a long text for OCTET_LENGTH.
func (d *Directory) scheduledSizes(ctx context.Context, p topology.Place, u topology.UserID, q ScheduledQuery) ([]scheduledSize, error) {
	if unstorable([]any{q.ID, q.Channel}) {
		return nil, nil
	}
	args := []any{p.Workspace, p.Generation, u, q.After.Due, q.After.ID}
	where := ` AND person = $3 AND (due > $4 OR due = $4 AND id > $5)`
	if q.ID != "" {
		where += ` AND id = ` + placeholders(&args, []string{q.ID})
	}
	if q.Channel != "" {
		where += ` AND target = ` + placeholders(&args, []topology.ChannelID{q.Channel})
	}
	if len(q.Kinds) > 0 {
		where += ` AND kind IN (` + placeholders(&args, q.Kinds) + `)`
	}
	scan := func(r scanner) (s scheduledSize, err error) { err = r.Scan(&s.Due, &s.ID, &s.bytes); return s, err }
	return queryAll(ctx, d, scan, `SELECT due, id, OCTET_LENGTH(body)`+inScheduled+where+` ORDER BY due, id`, args...)
}
