package directory

import (
	"context"
	"time"

	"parley/internal/topology"
)

// Look is an admin, or a tool of theirs, who reads a private channel without being in it. Its members
// can see that.
type Look struct {
	Channel topology.ChannelID
	Person  topology.UserID // "" = a tool
	Since   int64           // µs
	Until   int64
	Why     string
}

// PutLook notes a look, which allows the reading from then on.
func (d *Directory) PutLook(ctx context.Context, p topology.Place, l Look) error {
	if err := validateText("why", l.Why); err != nil {
		return err
	}
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO looks (workspace, generation, channel, since, person, until, why)
			SELECT $1, $2, id, $4, $5, $6, $7 FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3
			ON CONFLICT (workspace, generation, channel, since, person) DO NOTHING`,
			p.Workspace, p.Generation, l.Channel, l.Since, l.Person, l.Until, l.Why)
		return err
	})
}

// Looks are those into a channel, the newest first.
func (d *Directory) Looks(ctx context.Context, p topology.Place, ch topology.ChannelID, limit int) ([]Look, error) {
	scan := func(s scanner) (l Look, err error) {
		err = s.Scan(&l.Channel, &l.Person, &l.Since, &l.Until, &l.Why)
		return l, err
	}
	return queryAll(ctx, d, scan, `SELECT channel, person, since, until, why FROM looks
		WHERE workspace = $1 AND generation = $2 AND channel = $3 ORDER BY since DESC, person LIMIT $4`, p.Workspace, p.Generation, ch, clampLimit(limit))
}

// MayLook reports whether somebody may read a channel now by such a look.
func (d *Directory) MayLook(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID, now time.Time) (bool, error) {
	scan := func(s scanner) (n int, err error) { err = s.Scan(&n); return n, err }
	ns, err := queryAll(ctx, d, scan, `SELECT 1 FROM looks WHERE workspace = $1 AND generation = $2 AND channel = $3 AND person = $4 AND until > $5 LIMIT 1`,
		p.Workspace, p.Generation, ch, u, now.UnixMicro())
	return len(ns) > 0, err
}
