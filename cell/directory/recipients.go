package directory

import (
	"cmp"
	"context"
	"strings"
	"time"

	"parley/internal/topology"
)

// Memberships returns the memberships of those of the given users who are members of a channel.
func (d *Directory) Memberships(ctx context.Context, ch topology.ChannelRef, us []topology.UserID) (map[topology.UserID]Membership, error) {
	rows, err := lookupAll(ctx, d, scanMemberRow, us, func(part []topology.UserID) (string, []any) {
		args := []any{ch.Workspace, ch.Generation, ch.Channel}
		return `SELECT ` + memberColumns + lookupClause(&args, part, `members`, `channel = $3 AND member`), args
	})
	out := make(map[topology.UserID]Membership, len(rows))
	for _, m := range rows {
		out[m.user] = m.Membership
	}
	return out, err
}

// ActiveSignIns returns which of the given sign-ins are neither revoked nor expired.
func (d *Directory) ActiveSignIns(ctx context.Context, p topology.Place, ids []string, now time.Time) (map[string]bool, error) {
	out := make(map[string]bool, len(ids))
	scan := func(s scanner) (id string, err error) {
		var ended, until int64
		err = s.Scan(&id, &ended, &until)
		out[id] = ended == 0 && until > now.UnixMicro()
		return id, err
	}
	_, err := lookupAll(ctx, d, scan, ids, func(part []string) (string, []any) {
		args := []any{p.Workspace, p.Generation}
		return `SELECT id, ended, until` + lookupClause(&args, part, `signins`, `id`), args
	})
	return out, err
}

// EmailAddresses returns the address of each of the given users who has one. If imports gave a user
// several addresses, it returns the first in byte order.
func (d *Directory) EmailAddresses(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]string, error) {
	scan := func(s scanner) (i identity, err error) { err = s.Scan(&i.value, &i.user); return i, err }
	rows, err := lookupAll(ctx, d, scan, us, func(part []topology.UserID) (string, []any) {
		args := []any{p.Workspace, p.Generation}
		return `SELECT address, person` + lookupClause(&args, part, `addresses`, `person`), args
	})
	out := make(map[topology.UserID]string, len(rows))
	for _, r := range rows {
		if first, ok := out[r.user]; !ok || r.value < first {
			out[r.user] = r.value
		}
	}
	return out, err
}

// SetEmailAddress replaces a user's email addresses with one, or removes them if address is empty.
func (d *Directory) SetEmailAddress(ctx context.Context, p topology.Place, u topology.UserID, address string) error {
	if err := validateKey("email", address); err != nil {
		return err
	}
	if _, err := d.User(ctx, p, u); err != nil {
		return err
	}
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		if err := checkEmailUnused(ctx, tx, p, u, address); err != nil {
			return err
		}
		if err := insertAudit(ctx, tx, p, AuditEntry{Action: "user.set_email", Target: string(u), Detail: cmp.Or(normalizeEmail(address), "removed")}); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `DELETE FROM addresses WHERE workspace = $1 AND generation = $2 AND person = $3`, p.Workspace, p.Generation, u)
		if err != nil || strings.TrimSpace(address) == "" {
			return err
		}
		_, err = tx.ExecContext(ctx, `INSERT INTO addresses (workspace, generation, address, person) VALUES ($1, $2, $3, $4)`,
			p.Workspace, p.Generation, normalizeEmail(address), u)
		return err
	})
}

// ChannelByNumber returns the ID of the channel whose number a message ID contains, or NotFound.
func (d *Directory) ChannelByNumber(ctx context.Context, p topology.Place, number uint64) (topology.ChannelID, error) {
	scan := func(s scanner) (id topology.ChannelID, err error) { err = s.Scan(&id); return id, err }
	return queryOne(ctx, d, scan, "no such channel",
		`SELECT id FROM channels WHERE workspace = $1 AND generation = $2 AND number = $3`, p.Workspace, p.Generation, clampInt64(number))
}
