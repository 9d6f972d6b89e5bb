package directory

import (
	"context"

	"parley/internal/topology"
)

// A bot user without tokens exists only for its webhooks, and is deactivated with the last of them. Package apps stores
// the webhooks. The rule is here, because deleting a channel ends its webhooks in the same transaction.

// isUnusedWebhookUser reports whether a bot user has the given status, no tokens, and no webhook in an existing channel.
func isUnusedWebhookUser(ctx context.Context, tx *txn, p topology.Place, id topology.UserID, inactive bool) (bool, error) {
	return exists(ctx, tx, `SELECT 1 FROM users WHERE workspace = $1 AND generation = $2 AND id = $3 AND bot = 1 AND inactive = $4
		AND NOT EXISTS (SELECT 1 FROM bots b WHERE b.workspace = $1 AND b.generation = $2 AND b.id = $3)
		AND NOT EXISTS (SELECT 1 FROM webhooks w
			JOIN channels c ON c.workspace = w.workspace AND c.generation = w.generation AND c.id = w.channel
			WHERE w.workspace = $1 AND w.generation = $2 AND w.bot = $3)`,
		p.Workspace, p.Generation, id, BoolToInt(inactive))
}

// SetUnusedWebhookUserStatus deactivates or reactivates a bot user that has neither tokens nor webhooks. It reports
// whether the status has changed.
func (tx *Tx) SetUnusedWebhookUserStatus(ctx context.Context, id topology.UserID, inactive bool) (changed bool, _ error) {
	if unused, err := isUnusedWebhookUser(ctx, tx.txn, tx.place, id, !inactive); err != nil || !unused {
		return false, err
	}
	return true, tx.SignOutBot(ctx, id, inactive)
}

// deactivateWebhookUsersOf deactivates the users whose last webhooks were those of a deleted channel.
func deactivateWebhookUsersOf(ctx context.Context, tx *txn, p topology.Place, ch topology.ChannelID) error {
	scan := func(s scanner) (id topology.UserID, err error) { err = s.Scan(&id); return id, err }
	users, err := queryRows(ctx, tx, scan, `SELECT DISTINCT bot FROM webhooks WHERE workspace = $1 AND generation = $2 AND channel = $3`,
		p.Workspace, p.Generation, ch)
	for i := 0; i < len(users) && err == nil; i++ {
		var unused bool
		if unused, err = isUnusedWebhookUser(ctx, tx, p, users[i], false); unused {
			tx.botsChanged = append(tx.botsChanged, UserRef{p, users[i]})
			err = signOutBot(ctx, tx, p, users[i], true)
		}
	}
	return err
}
