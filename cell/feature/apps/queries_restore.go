package apps

import (
	"context"

	"parley/cell/directory"
	"parley/internal/topology"
)

// RevokeRestoredBot is like RevokeBot for a generation that is being restored.
func RevokeRestoredBot(ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID) error {
	return editRestoredBot(ctx, d, p, id, func(Bot) bool { return false }, revokeTokens(ctx))
}

// RotateRestoredBot replaces the tokens of a bot in a generation that is being restored. It does nothing if the
// bot already has them.
func RotateRestoredBot(ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID, h BotHashes) error {
	return editRestoredBot(ctx, d, p, id, func(b Bot) bool { return b.Hashes == h }, rotateTokens(ctx, h))
}

// RotateRestoredApp is like RotateRestoredBot, and also replaces the signing secret.
func RotateRestoredApp(
	ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID, h BotHashes, signingSecret string,
) error {
	return editRestoredBot(ctx, d, p, id, func(b Bot) bool { return b.Hashes == h }, rotateSecrets(ctx, h, signingSecret))
}

// editRestoredBot edits a bot, unless it is revoked or done reports that an earlier attempt has.
func editRestoredBot(
	ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID, done func(Bot) bool, edit botEdit,
) error {
	return directory.UpdateRestored(ctx, d, p, func(tx *directory.Tx) error {
		tx.InvalidateUser(id)
		bot, err := readBot(ctx, tx.Reader(), id)
		if err != nil || bot.Revoked > 0 || done(bot) {
			return err
		}
		return editBot(ctx, tx, &bot, edit, ", "+directory.RepeatNote(ctx))
	})
}

// PutRestoredBotHolder stores the holder of the tokens whose rotation a restore repeats.
func PutRestoredBotHolder(
	ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID, h BotHashes, by topology.UserID,
) error {
	return directory.UpdateRestored(ctx, d, p, func(tx *directory.Tx) error {
		return putHolder(ctx, tx, &Bot{ID: id, Hashes: h}, by)
	})
}

// RevokeRestoredWebhook is like revokeWebhook for a generation that is being restored. It ignores a missing webhook.
func RevokeRestoredWebhook(ctx context.Context, d *directory.Cache, p topology.Place, id string) error {
	return directory.UpdateRestored(ctx, d, p, func(tx *directory.Tx) error {
		users, err := directory.QueryTx(ctx, tx, directory.ScanValue[topology.UserID],
			`DELETE FROM webhooks WHERE workspace = $1 AND generation = $2 AND id = $3 RETURNING bot`, id)
		if err != nil || len(users) == 0 {
			return err
		}
		if _, err := tx.SetUnusedWebhookUserStatus(ctx, users[0], true); err != nil {
			return err
		}
		return tx.Audit(ctx, directory.AuditEntry{Action: "webhook.revoke", Target: id, Detail: directory.RepeatNote(ctx)})
	})
}
