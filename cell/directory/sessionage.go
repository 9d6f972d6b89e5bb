package directory

import (
	"context"
	"strconv"
	"time"

	"parley/internal/topology"
)

// sessionAgeSetting holds the maximum session age in seconds. It is separate from the rest of the sign-in policy, which a
// process of an earlier release would rewrite without it.
const sessionAgeSetting = "max_session_age"

// maxSessionAge returns the workspace's maximum session age, or 0 if it has none.
func maxSessionAge(ctx context.Context, db querier, p topology.Place) (time.Duration, error) {
	scan := func(s scanner) (seconds int64, err error) { err = s.Scan(&seconds); return seconds, err }
	rows, err := queryRows(ctx, db, scan, `SELECT value FROM settings`+whereSetting, p.Workspace, p.Generation, sessionAgeSetting, "")
	if err != nil || len(rows) == 0 {
		return 0, err
	}
	return time.Duration(rows[0]) * time.Second, nil
}

// PutMaxSessionAge stores the maximum session age. An age of 0 removes it.
func (t *AccountTx) PutMaxSessionAge(ctx context.Context, age time.Duration) error {
	if age == 0 {
		return t.exec(ctx, `DELETE FROM settings`+whereSetting, sessionAgeSetting, "")
	}
	return t.exec(ctx, insertSetting+`DO UPDATE SET value = excluded.value`, sessionAgeSetting, "", strconv.FormatInt(int64(age/time.Second), 10))
}

// sessionCutoff returns the start time, in µs, at or before which a session has reached the maximum age.
func sessionCutoff(age time.Duration, now time.Time) int64 {
	if age == 0 {
		return -1
	}
	return now.Add(-age).UnixMicro()
}

// checkSessionAge returns Unauthentic if a session has reached the maximum age.
func checkSessionAge(ctx context.Context, db querier, p topology.Place, s SignIn, now time.Time) error {
	age, err := maxSessionAge(ctx, db, p)
	if err == nil && s.Since <= sessionCutoff(age, now) {
		return errSignIn()
	}
	return err
}

// PlacesWithOldSessions returns the open workspaces in which an active session has reached the maximum age.
func (d *Directory) PlacesWithOldSessions(ctx context.Context, now time.Time) ([]topology.Place, error) {
	scan := func(s scanner) (p topology.Place, err error) {
		err = s.Scan(&p.Workspace, &p.Generation)
		return p, err
	}
	return queryAll(ctx, d, scan, `SELECT a.workspace, a.generation FROM settings a JOIN workspaces w ON w.id = a.workspace AND w.generation = a.generation
		WHERE a.name = $1 AND w.state = 'open' AND EXISTS (SELECT 1 FROM signins s WHERE s.workspace = a.workspace AND s.generation = a.generation
			AND s.ended = 0 AND s.until > $2 AND s.since + CAST(a.value AS BIGINT) * 1000000 <= $2)`, sessionAgeSetting, now.UnixMicro())
}

// inheritedPrefix precedes an inherited start time in the signin column of a link that is not redeemed yet. An earlier
// release, which would reset the session's age, refuses such a link as already used.
const inheritedPrefix = "since:"

// inherit makes the link pass on the start time of the session that creates it if the workspace has a maximum session age.
// Otherwise a user could stay signed in forever by redeeming their own links.
func (l Link) inherit(ctx context.Context, tx *txn, p topology.Place) (Link, error) {
	age, err := maxSessionAge(ctx, tx, p)
	if err != nil || age == 0 || l.From == "" {
		return l, err
	}
	err = tx.QueryRowContext(ctx, `SELECT since FROM signins WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, l.From).Scan(&l.since)
	return l, err
}

// signInColumn returns the value of the signin column for a new link.
func (l Link) signInColumn() string {
	if l.since == 0 {
		return ""
	}
	return inheritedPrefix + strconv.FormatInt(l.since, 10)
}
