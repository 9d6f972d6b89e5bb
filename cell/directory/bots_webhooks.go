package directory

import (
	"context"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Webhook is an incoming webhook.
type Webhook struct {
	ID          string
	User        BotUser
	Channel     topology.ChannelID
	ChannelName string
	Locked      bool // payloads cannot select another channel
	Hash        string
	CreatedBy   topology.UserID
	Created     int64 // µs
}

// selectWebhooks omits the webhooks of deleted channels, which wait for their purge.
const selectWebhooks = `SELECT ` + botUserColumns + `, w.id, w.channel, c.name, w.locked, w.hash, w.created_by, w.created FROM webhooks w
	JOIN users u ON u.workspace = w.workspace AND u.generation = w.generation AND u.id = w.bot
	JOIN channels c ON c.workspace = w.workspace AND c.generation = w.generation AND c.id = w.channel
	WHERE w.workspace = $1 AND w.generation = $2`

func scanWebhook(s scanner) (w Webhook, err error) {
	u := &w.User
	err = s.Scan(&u.ID, &u.Name, &u.DisplayName, &u.Inactive, &u.SignedOut, &w.ID, &w.Channel, &w.ChannelName, &w.Locked, &w.Hash, &w.CreatedBy, &w.Created)
	return w, err
}

// Webhooks returns the workspace's webhooks, sorted by ID.
func (d *Directory) Webhooks(ctx context.Context, p topology.Place) ([]Webhook, error) {
	return queryAll(ctx, d, scanWebhook, selectWebhooks+` ORDER BY w.id`, p.Workspace, p.Generation)
}

// Webhook returns a webhook, or NotFound. It is never served from a cache.
func (d *Directory) Webhook(ctx context.Context, p topology.Place, id string) (w Webhook, err error) {
	err = d.call(ctx, func(ctx context.Context) (err error) {
		w, err = loadWebhook(ctx, d.queries, p, id)
		return err
	})
	return w, err
}

func loadWebhook(ctx context.Context, db querier, p topology.Place, id string) (w Webhook, err error) {
	var rows []Webhook
	if storable(id) {
		rows, err = queryRows(ctx, db, scanWebhook, selectWebhooks+` AND w.id = $3`, p.Workspace, p.Generation, id)
	}
	if err != nil {
		return w, err
	}
	if len(rows) == 0 {
		return w, problem.New(problem.NotFound, "no such webhook, or its channel was deleted")
	}
	return rows[0], nil
}

// CreateWebhook stores a webhook for a user from EnsureBotUser. It fills in the names and the time.
func (d *Directory) CreateWebhook(ctx context.Context, p topology.Place, w Webhook) (stored Webhook, err error) {
	err = d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		if err := checkRoom(ctx, tx, p, `webhooks WHERE`, "webhooks", chat.WebhooksMax); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO webhooks (workspace, generation, id, bot, channel, locked, hash, created_by, created) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
			p.Workspace, p.Generation, w.ID, w.User.ID, w.Channel, boolToInt(w.Locked), w.Hash, w.CreatedBy, tx.now().UnixMicro())
		if err != nil {
			return err
		}
		if stored, err = loadWebhook(ctx, tx, p, w.ID); err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, stored.auditEntry("webhook.create"))
	})
	return stored, err
}

// RevokeWebhook deletes a webhook.
func (d *Directory) RevokeWebhook(ctx context.Context, p topology.Place, id string) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		w, err := loadWebhook(ctx, tx, p, id)
		if err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `DELETE FROM webhooks WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, id); err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, w.auditEntry("webhook.revoke"))
	})
}

func (w Webhook) auditEntry(action string) AuditEntry {
	return AuditEntry{Action: action, Target: w.ID, Detail: w.User.Name + " in #" + w.ChannelName}
}
