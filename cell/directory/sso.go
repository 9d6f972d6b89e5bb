package directory

import (
	"context"
	"errors"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
)

// SSOProvider is a workspace's OpenID Connect provider.
type SSOProvider struct {
	Issuer       string
	ClientID     string
	ClientSecret string   // empty for a public client
	Label        string   // name on the sign-in button
	JoinDomains  []string // email domains whose users need no invitation
}

// SSOIdentity is an account at an identity provider.
type SSOIdentity struct{ Issuer, Subject string }

// SSOProvider returns a workspace's identity provider, and whether it has one.
func (d *Directory) SSOProvider(ctx context.Context, p topology.Place) (SSOProvider, bool, error) {
	scan := func(s scanner) (v SSOProvider, err error) {
		var domains string
		err = s.Scan(&v.Issuer, &v.ClientID, d.keys.into(&v.ClientSecret), &v.Label, &domains)
		v.JoinDomains = strings.Fields(domains)
		return v, err
	}
	rows, err := queryAll(ctx, d, scan, `SELECT issuer, client_id, client_secret, label, join_domains FROM sso_providers WHERE workspace = $1 AND generation = $2`,
		p.Workspace, p.Generation)
	if err != nil || len(rows) == 0 {
		return SSOProvider{}, false, err
	}
	return rows[0], true, nil
}

// ssoConfigured reports whether a workspace has an identity provider.
func ssoConfigured(ctx context.Context, tx *txn, p topology.Place) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM sso_providers WHERE workspace = $1 AND generation = $2`, p.Workspace, p.Generation)
}

// PutSSOProvider sets a workspace's identity provider. detail describes the change in the audit log.
func (d *Directory) PutSSOProvider(ctx context.Context, p topology.Place, v SSOProvider, detail string) error {
	domains := strings.Join(v.JoinDomains, " ")
	for _, err := range []error{
		validateKey("issuer", v.Issuer), validateText("client_id", v.ClientID), validateText("client_secret", v.ClientSecret),
		validateText("label", v.Label), validateText("join_domains", domains),
	} {
		if err != nil {
			return err
		}
	}
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO sso_providers (workspace, generation, name, issuer, client_id, client_secret, label, join_domains)
			VALUES ($1, $2, 'oidc', $3, $4, $5, $6, $7) ON CONFLICT (workspace, generation, name) DO UPDATE SET issuer = excluded.issuer,
			client_id = excluded.client_id, client_secret = excluded.client_secret, label = excluded.label, join_domains = excluded.join_domains`,
			p.Workspace, p.Generation, v.Issuer, v.ClientID, d.keys.cell.encrypt(v.ClientSecret), v.Label, domains)
		if err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, AuditEntry{Action: "sso.update", Target: v.Issuer, Detail: detail})
	})
}

// DeleteSSOProvider removes a workspace's identity provider, if it has one. It keeps the linked
// identities, which apply again if the same issuer is restored.
func (d *Directory) DeleteSSOProvider(ctx context.Context, p topology.Place) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		if found, err := ssoConfigured(ctx, tx, p); err != nil || !found {
			return err
		}
		required, err := ssoRequired(ctx, tx, p)
		if err != nil {
			return err
		}
		if required {
			return problem.New(problem.Conflict, "cannot turn single sign-on off while the workspace requires it; change the sign-in policy first")
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM sso_providers WHERE workspace = $1 AND generation = $2`, p.Workspace, p.Generation); err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, AuditEntry{Action: "sso.remove"})
	})
}

const ssoUserQuery = `SELECT person FROM sso_identities WHERE workspace = $1 AND generation = $2 AND issuer = $3 AND subject = $4`

// SSOUser returns the user who is linked to an identity, or "" if there is none.
func (d *Directory) SSOUser(ctx context.Context, p topology.Place, id SSOIdentity) (topology.UserID, error) {
	scan := func(s scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }
	us, err := queryAll(ctx, d, scan, ssoUserQuery, p.Workspace, p.Generation, id.Issuer, id.Subject)
	if err != nil || len(us) == 0 {
		return "", err
	}
	return us[0], nil
}

// LinkSSO links an identity to a user because of an email address. Repeating it has no effect.
// It returns Conflict if either is already linked differently at that issuer: a provider can give a
// former employee's address to someone else, who must not inherit the account.
func (d *Directory) LinkSSO(ctx context.Context, p topology.Place, id SSOIdentity, u topology.UserID, email string) error {
	if err := errors.Join(validateKey("iss", id.Issuer), validateKey("sub", id.Subject)); err != nil {
		return err
	}
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		if err := checkUsersExist(ctx, tx, p, []topology.UserID{u}); err != nil {
			return err
		}
		scan := func(s scanner) (same bool, err error) {
			var subject string
			var person topology.UserID
			err = s.Scan(&subject, &person)
			return subject == id.Subject && person == u, err
		}
		links, err := queryRows(ctx, tx, scan, `SELECT subject, person FROM sso_identities WHERE workspace = $1 AND generation = $2 AND issuer = $3 AND subject = $4
			UNION ALL SELECT subject, person FROM sso_identities WHERE workspace = $1 AND generation = $2 AND issuer = $3 AND person = $5`,
			p.Workspace, p.Generation, id.Issuer, id.Subject, u)
		if err != nil || len(links) > 0 && links[0] {
			return err
		}
		if len(links) > 0 {
			return problem.New(problem.Conflict, "the user with your email address is linked to a different account at the identity provider; "+
				"sign in with that account, or ask a workspace owner to unlink it")
		}
		if _, err := tx.ExecContext(ctx, `INSERT INTO sso_identities (workspace, generation, issuer, subject, person) VALUES ($1, $2, $3, $4, $5)`,
			p.Workspace, p.Generation, id.Issuer, id.Subject, u); err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, AuditEntry{Actor: u, Action: "sso.link", Target: string(u), Detail: email + " at " + id.Issuer})
	})
}

// UnlinkSSO removes a user's linked identities, if there are any.
func (d *Directory) UnlinkSSO(ctx context.Context, p topology.Place, u topology.UserID) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		if err := checkUsersExist(ctx, tx, p, []topology.UserID{u}); err != nil {
			return err
		}
		res, err := tx.ExecContext(ctx, `DELETE FROM sso_identities WHERE workspace = $1 AND generation = $2 AND person = $3`, p.Workspace, p.Generation, u)
		if err != nil {
			return err
		}
		if n, err := res.RowsAffected(); err != nil || n == 0 {
			return err
		}
		return insertAudit(ctx, tx, p, AuditEntry{Action: "sso.unlink", Target: string(u)})
	})
}
