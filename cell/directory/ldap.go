package directory

import (
	"context"
	"time"

	"parley/internal/topology"
)

// LDAPEnabled reports whether the workspace's users sign in through an LDAP server.
func (r *AccountReader) LDAPEnabled(ctx context.Context) (bool, error) {
	scan := func(s scanner) (n int, err error) { err = s.Scan(&n); return n, err }
	rows, err := queryRows(ctx, r.db, scan, `SELECT 1 FROM ldap_servers WHERE workspace = $1 AND generation = $2 AND enabled = 1`, r.args()...)
	return len(rows) > 0, err
}

// PlacesWithDueLDAPSync returns the workspaces that this cell serves and whose synchronization is due or requested, but
// not running. The one whose lease ended first comes first.
func (d *Directory) PlacesWithDueLDAPSync(ctx context.Context, now time.Time) ([]topology.Place, error) {
	scan := func(s scanner) (p topology.Place, err error) {
		err = s.Scan(&p.Workspace, &p.Generation)
		return p, err
	}
	return queryAll(ctx, d, scan, `SELECT s.workspace, s.generation FROM ldap_servers s
		LEFT JOIN ldap_schedules c ON c.workspace = s.workspace AND c.generation = s.generation
		WHERE COALESCE(c.expires, 0) <= $1 AND (s.request <> '' OR s.enabled = 1 AND COALESCE(c.due, 0) <= $1)
		AND (SELECT state FROM workspaces w WHERE w.id = s.workspace AND w.generation = s.generation) = 'open'
		ORDER BY COALESCE(c.expires, 0)`, now.UnixMicro())
}

// EncryptSecret returns the stored form of a value for a column that secretColumns lists.
func (d *Directory) EncryptSecret(plain string) string { return d.keys.cell.encrypt(plain) }

// DecryptSecret reverses EncryptSecret.
func (d *Directory) DecryptSecret(stored string) (string, error) { return d.keys.decrypt(stored) }
