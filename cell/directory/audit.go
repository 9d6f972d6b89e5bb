package directory

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"parley/internal/collect"
	"parley/internal/topology"
)

// The retention of a workspace's audit log.
const (
	AuditRetention  = 400 * 24 * time.Hour
	AuditEntriesMax = 1_000_000
)

const (
	// auditTextBytesMax limits each text of an entry.
	auditTextBytesMax = 1000
	// auditTrimBatch is how many more entries a write may delete than it adds.
	auditTrimBatch = 100
)

// AuditEntry is an entry of a workspace's audit log. Text that is too long or cannot be stored is
// shortened or replaced, so that user input cannot make the write fail.
type AuditEntry struct {
	ID int64 // assigned when the entry is stored
	TS int64 // µs; assigned when the entry is stored

	Actor   topology.UserID // defaults to the context's; empty if no user acted
	Action  string          // noun.verb, such as user.set_role
	Target  string          // usually the ID of the affected object
	Detail  string          // a short phrase for admins to read; never a secret
	Address string          // the client's IP address; defaults to the context's
}

type auditActorKey struct{}

type auditActor struct {
	user    topology.UserID
	address string
}

// WithActor returns a context whose audit entries are attributed to a user and a client address.
// Either may be empty. It has no effect on permissions.
func WithActor(ctx context.Context, user topology.UserID, address string) context.Context {
	return context.WithValue(ctx, auditActorKey{}, auditActor{user, address})
}

func actorOf(ctx context.Context) auditActor {
	by, _ := ctx.Value(auditActorKey{}).(auditActor) // the zero value means that the actor is unknown
	return by
}

// Audit adds an entry to the workspace's audit log. A change that is stored in the directory should
// call insertAudit in its own transaction instead.
func (d *Directory) Audit(ctx context.Context, p topology.Place, e AuditEntry) error {
	return d.writeTx(ctx, p, func(tx *txn) error {
		return insertAudit(ctx, tx, p, e)
	})
}

// insertAudit adds entries to the audit log and deletes a batch of those beyond its retention. The
// caller must have called lockForWrite, which also makes the IDs consecutive.
func insertAudit(ctx context.Context, tx *txn, p topology.Place, entries ...AuditEntry) error {
	if len(entries) == 0 {
		return nil
	}
	const edge = `COALESCE((SELECT id FROM audit_log WHERE workspace = $1 AND generation = $2 ORDER BY id `
	var first, last int64
	if err := tx.QueryRowContext(ctx, `SELECT `+edge+`LIMIT 1), 0), `+edge+`DESC LIMIT 1), 0)`, p.Workspace, p.Generation).Scan(&first, &last); err != nil {
		return err
	}
	by, now := actorOf(ctx), tx.now()
	for part := range slices.Chunk(entries, copyInsertRows) {
		args := []any{p.Workspace, p.Generation, now.UnixMicro()}
		rows := make([]string, len(part))
		for i, e := range part {
			last++
			rows[i] = `($1, $2, $3, ` + placeholders(&args, []any{
				last, auditText(string(cmp.Or(e.Actor, by.user))), auditText(e.Action), auditText(e.Target), auditText(e.Detail), auditText(cmp.Or(e.Address, by.address)),
			}) + `)`
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO audit_log (workspace, generation, ts, id, actor, action, target, detail, address) VALUES `+strings.Join(rows, ", "), args...)
		if err != nil {
			return err
		}
	}
	return tx.exec(ctx, `DELETE FROM audit_log WHERE workspace = $1 AND generation = $2 AND id < $3 AND (ts < $4 OR id <= $5)`,
		p.Workspace, p.Generation, first+int64(len(entries))+auditTrimBatch, now.Add(-AuditRetention).UnixMicro(), last-AuditEntriesMax)
}

func auditText(s string) string {
	if len(s) > auditTextBytesMax {
		s = strings.ToValidUTF8(s[:auditTextBytesMax], "") + "…"
	}
	return strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\x00", "\uFFFD")
}

// AuditFilter selects audit entries. A zero field matches every entry.
type AuditFilter struct {
	Actor        topology.UserID
	Action       string // a whole action, or its noun
	Target       string
	Since, Until time.Time // entries from Since, and before Until
}

// AuditLog returns a page of the matching entries, newest first, with IDs below before unless it
// is 0.
func (d *Directory) AuditLog(ctx context.Context, p topology.Place, f AuditFilter, before int64, limit int) ([]AuditEntry, error) {
	if unstorable([]any{f.Actor, f.Action, f.Target}) {
		return nil, nil
	}
	args := []any{p.Workspace, p.Generation, ClampLimit(limit), max(f.Since.UnixMicro(), d.now().Add(-AuditRetention).UnixMicro())}
	where := `workspace = $1 AND generation = $2 AND ts >= $4`
	and := func(applies bool, condition string, value any) {
		if applies {
			where += ` AND ` + condition + placeholders(&args, []any{value})
		}
	}
	and(before > 0, `id < `, before)
	and(f.Actor != "", `actor = `, f.Actor)
	and(f.Target != "", `target = `, f.Target)
	and(!f.Until.IsZero(), `ts < `, f.Until.UnixMicro())
	query := `SELECT id, ts, actor, action, target, detail, address FROM audit_log WHERE ` + where
	if f.Action != "" {
		actions, err := d.auditActions(ctx, strings.TrimSuffix(f.Action, "."))
		if err != nil || len(actions) == 0 {
			return nil, err
		}
		list := placeholders(&args, actions)
		if f.Actor != "" || f.Target != "" { // one pass over their index
			query += ` AND action || '' IN (` + list + `)`
		} else { // one page of each action
			query = strings.Join(collect.Map(strings.Split(list, `, `), func(action string) string {
				return `SELECT * FROM (` + query + ` AND action = ` + action + ` ORDER BY id DESC LIMIT $3) AS page`
			}), ` UNION ALL `)
		}
	}
	scan := func(s scanner) (e AuditEntry, err error) {
		err = s.Scan(&e.ID, &e.TS, &e.Actor, &e.Action, &e.Target, &e.Detail, &e.Address)
		return e, err
	}
	return queryAll(ctx, d, scan, query+` ORDER BY id DESC LIMIT $3`, args...)
}

// auditActions returns the actions in the cell's audit logs that equal name or have it as their noun, ignoring case.
// It seeks from one action to the next.
func (d *Directory) auditActions(ctx context.Context, name string) ([]string, error) {
	name = strings.ToLower(name)
	next := func(bound string) string {
		return `(SELECT action FROM audit_log WHERE action ` + bound + ` AND action < $2 ORDER BY action LIMIT 1)`
	}
	actions, err := queryAll(ctx, d, ScanValue[string], `WITH RECURSIVE walk (found) AS (SELECT `+next(`>= $1`)+`
		UNION ALL SELECT `+next(`> found`)+` FROM walk WHERE found IS NOT NULL) SELECT found FROM walk WHERE found IS NOT NULL`,
		name, name+"/") // the slash follows the dot
	return slices.DeleteFunc(actions, func(a string) bool { return !strings.HasPrefix(a+".", name+".") }), err
}

// AuditNames returns the current names of the users and channels among the actors and targets of
// entries, by ID. Direct conversations have no name.
func (d *Directory) AuditNames(ctx context.Context, p topology.Place, entries []AuditEntry) (map[string]string, error) {
	var ids []string
	for _, e := range entries {
		ids = append(ids, string(e.Actor), e.Target)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	out := map[string]string{}
	scan := func(s scanner) (id string, err error) {
		var name string
		err = s.Scan(&id, &name)
		out[id] = name
		return id, err
	}
	for table, condition := range map[string]string{`users`: ``, `channels`: ` AND participants = ''`} {
		_, err := lookupAll(ctx, d, scan, ids, func(part []string) (string, []any) {
			args := []any{p.Workspace, p.Generation}
			return `SELECT id, name` + lookupClause(&args, part, table, `id`) + condition, args
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}
