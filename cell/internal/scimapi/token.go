package scimapi

import (
	"cmp"
	"context"
	"crypto/subtle"

	"parley/cell/directory"
	"parley/cell/internal/route"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// The token is a row of auth_tokens that belongs to no user. It outlasts its creator, because offboarding must not stop with
// them. The directory deletes it after a forced failover or a restore, which may have lost a revocation.
const (
	fromToken = ` FROM auth_tokens WHERE workspace = $1 AND generation = $2 AND person = '' AND kind = 'scim'` //nolint:gosec // a query, not a credential
	// noExpiry is a time in the year 2255, in µs.
	noExpiry int64 = 1<<53 - 1
)

type storedToken struct {
	hash    string
	creator topology.UserID // empty for a service token
	created chat.Timestamp
	inUse   bool // directory.SettingSCIMInUse exists, which release 0.2.0 did not store
}

// TokenCreator reports whether the workspace has a valid token, and which user has created it.
func TokenCreator(ctx context.Context, dir *directory.Cache, p topology.Place) (creator topology.UserID, created chat.Timestamp, valid bool, _ error) {
	t, err := validToken(ctx, dir, p)
	return t.creator, t.created, t.hash != "", err
}

// validToken returns the workspace's token, which has no hash if there is no valid one.
func validToken(ctx context.Context, dir *directory.Cache, p topology.Place) (storedToken, error) {
	scan := func(s directory.Scanner) (t storedToken, err error) {
		err = s.Scan(&t.hash, &t.creator, &t.created, &t.inUse)
		return t, err
	}
	found, err := directory.Query(ctx, dir, p, scan,
		`SELECT hash, created_by, created, EXISTS (SELECT 1 FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3)`+
			fromToken+` AND (created_by <> '' OR created > (SELECT tools_since FROM workspaces WHERE id = $1))`, directory.SettingSCIMInUse)
	if err != nil || len(found) == 0 {
		return storedToken{}, err
	}
	return found[0], nil
}

func (h *handlers) checkToken(ctx context.Context, p topology.Place, hash string) error {
	t, err := validToken(ctx, h.router.Cache, p)
	if err == nil && (t.hash == "" || subtle.ConstantTimeCompare([]byte(t.hash), []byte(hash)) != 1) {
		return cellapi.ErrSCIMToken()
	}
	if err != nil || t.inUse {
		return err
	}
	return h.router.Cache.PutSetting(ctx, p, directory.SettingKey{Name: directory.SettingSCIMInUse}, "1")
}

func (h *handlers) status(ctx context.Context, _ *struct{}) (*route.Body[chat.SCIMStatus], error) {
	t, err := validToken(ctx, h.router.Cache, placeOf(ctx))
	if err != nil {
		return nil, err
	}
	out := chat.SCIMStatus{Enabled: t.hash != "", CreatedBy: t.creator, CreatedTS: t.created}
	out.Users, out.Groups, err = h.provision.Count(ctx, placeOf(ctx))
	return route.Respond(out), err
}

func (h *handlers) createToken(ctx context.Context, _ *struct{}) (*route.Body[chat.SCIMToken], error) {
	c := route.CallerOf(ctx)
	token := cellapi.NewSCIMToken(c.Place.Workspace)
	err := directory.Update(ctx, h.router.Cache, c.Place, func(tx *directory.Tx) error {
		if err := checkStillOwner(ctx, tx, c.User); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `DELETE`+fromToken); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `INSERT INTO auth_tokens (workspace, generation, hash, kind, person, totp_secret, email, created_by, by_owner, created, until)
			VALUES ($1, $2, $3, 'scim', '', '', '', $4, 1, $5, $6)`, token.Hash(), c.User, tx.Now().UnixMicro(), noExpiry)
		return cmp.Or(err, tx.PutSetting(ctx, directory.SettingSCIMInUse, "1"), tx.Audit(ctx, directory.AuditEntry{Action: "scim.create_token"}))
	})
	return route.Respond(chat.SCIMToken{Token: string(token)}), err
}

// checkStillOwner repeats the router's check without the cache, so that a user cannot create a token
// just after a demotion.
func checkStillOwner(ctx context.Context, tx *directory.Tx, u topology.UserID) error {
	if u == "" {
		return nil
	}
	scan := func(directory.Scanner) (struct{}, error) { return struct{}{}, nil }
	found, err := directory.QueryTx(ctx, tx, scan, `SELECT 1 FROM users WHERE workspace = $1 AND generation = $2 AND id = $3 AND owner = 1 AND inactive = 0`, u)
	if err == nil && len(found) == 0 {
		return problem.New(problem.Denied, "this operation requires a workspace owner")
	}
	return err
}

func (h *handlers) revokeToken(ctx context.Context, _ *struct{}) (*struct{}, error) {
	return nil, directory.Update(ctx, h.router.Cache, placeOf(ctx), func(tx *directory.Tx) error {
		if err := tx.PutSetting(ctx, directory.SettingSCIMInUse, ""); err != nil {
			return err
		}
		if n, err := tx.Exec(ctx, `DELETE`+fromToken); err != nil || n == 0 {
			return err
		}
		return tx.Audit(ctx, directory.AuditEntry{Action: "scim.revoke_token"})
	})
}
