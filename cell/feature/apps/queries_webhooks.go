package apps

import (
	"context"

	"parley/cell/directory"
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
	Locked      bool // payloads cannot select another channel; always set for a private channel
	Hash        string
	CreatedBy   topology.UserID
	Created     int64 // µs
}

// selectWebhooks omits the webhooks of deleted channels, which wait for their purge.
const selectWebhooks = `SELECT ` + botUserColumns + `, w.id, w.channel, c.name,
	CASE WHEN c.private = 1 THEN 1 ELSE w.locked END, w.hash, w.created_by, w.created FROM webhooks w
	JOIN users u ON u.workspace = w.workspace AND u.generation = w.generation AND u.id = w.bot
	JOIN channels c ON c.workspace = w.workspace AND c.generation = w.generation AND c.id = w.channel
	WHERE w.workspace = $1 AND w.generation = $2`

func scanWebhook(s directory.Scanner) (w Webhook, err error) {
	u := &w.User
	err = s.Scan(&u.ID, &u.Name, &u.DisplayName, &u.Inactive, &u.SignedOut, &w.ID, &w.Channel, &w.ChannelName, &w.Locked, &w.Hash,
		&w.CreatedBy, &w.Created)
	return w, err
}

// ListWebhooks returns the workspace's webhooks, sorted by ID.
func ListWebhooks(ctx context.Context, d *directory.Cache, p topology.Place) ([]Webhook, error) {
	return directory.Query(ctx, d, p, scanWebhook, selectWebhooks+` ORDER BY w.id`)
}

// loadWebhook returns a webhook, or NotFound. It is never served from a cache.
func loadWebhook(ctx context.Context, d *directory.Cache, p topology.Place, id string) (Webhook, error) {
	return directory.Read(ctx, d, p, func(ctx context.Context, r *directory.Reader) (Webhook, error) { return readWebhook(ctx, r, id) })
}

func readWebhook(ctx context.Context, r *directory.Reader, id string) (Webhook, error) {
	rows, err := directory.Select(ctx, r, scanWebhook, selectWebhooks+` AND w.id = $3`, id)
	return directory.FirstRow(rows, err, problem.New(problem.NotFound, "no such webhook, or its channel was deleted"))
}

// EnsureWebhookUser returns the bot user with this name, in any letter case, and creates it if the
// name is free. It reactivates a user whose webhooks have all been revoked, and returns Conflict for an imported,
// revoked or otherwise deactivated bot.
func EnsureWebhookUser(ctx context.Context, d *directory.Cache, p topology.Place, name string) (id topology.UserID, err error) {
	if err := directory.ValidateKey("name", name); err != nil {
		return "", err
	}
	err = directory.Update(ctx, d, p, func(tx *directory.Tx) error {
		u, err := findWebhookUser(ctx, tx, name)
		switch {
		case err != nil:
			return err
		case u.ID == "":
			u, err = tx.CreateUser(ctx, directory.User{Name: u.Name, Bot: true}, false)
		default:
			err = reuseWebhookUser(ctx, tx, u)
		}
		id = u.ID
		return err
	})
	return id, err
}

func reuseWebhookUser(ctx context.Context, tx *directory.Tx, u directory.User) (err error) {
	tx.InvalidateUser(u.ID)
	var reactivated bool
	if u.Inactive && !u.Erased() {
		if reactivated, err = tx.SetUnusedWebhookUserStatus(ctx, u.ID, false); err != nil {
			return err
		}
	}
	return checkWebhookUser(ctx, tx, u.ID, u.Name, u.Inactive && !reactivated)
}

// findWebhookUser returns the bot user for a webhook, or a User with only a name if it must be
// created. Slack exports often contain a bot with the default name, so that name gets the first
// numeric suffix that no imported bot has.
func findWebhookUser(ctx context.Context, tx *directory.Tx, name string) (directory.User, error) {
	for n, candidate := 2, name; ; n, candidate = n+1, directory.NumberedName(name, n) {
		u, err := tx.BotUserByName(ctx, candidate)
		if err != nil || u.ID == "" {
			return directory.User{Name: candidate}, err
		}
		imported, err := tx.Exists(ctx, `SELECT 1 FROM origins WHERE workspace = $1 AND generation = $2 AND person = $3 LIMIT 1`, u.ID)
		if err != nil || !imported {
			return u, err
		}
		if name != chat.DefaultWebhookName {
			return directory.User{}, problem.New(problem.Conflict, "the name %q belongs to an imported bot; choose another name", u.Name)
		}
	}
}

// checkWebhookUser returns Conflict if the user is deactivated, sends the reminders, or is a bot without valid tokens.
func checkWebhookUser(ctx context.Context, tx *directory.Tx, id topology.UserID, name string, inactive bool) error {
	sender, err := tx.Setting(ctx, directory.SettingReminderSender)
	if err != nil {
		return err
	}
	bot, err := readBot(ctx, tx.Reader(), id)
	switch {
	case id == topology.UserID(sender):
		return problem.New(problem.Conflict, "the name %q belongs to the bot that sends reminders; choose another name", name)
	case err != nil && !problem.Is(err, problem.NotFound):
		return err
	case bot.reserved():
		return problem.New(problem.Conflict, "the bot %q has no tokens yet; create it again or choose another name", name)
	case bot.Revoked > 0:
		return errBotRevoked(name)
	case inactive:
		return errBotDeactivated(name)
	default:
		return nil
	}
}

// CreateWebhook stores a webhook for a user from EnsureWebhookUser. It fills in the names and the time.
func CreateWebhook(ctx context.Context, d *directory.Cache, p topology.Place, w Webhook) (stored Webhook, err error) {
	err = directory.Update(ctx, d, p, func(tx *directory.Tx) (err error) {
		if err := checkRoom(ctx, tx, `webhooks WHERE`, "webhooks", chat.WebhooksMax); err != nil {
			return err
		}
		if stored, err = insertWebhook(ctx, tx, w); err != nil {
			return err
		}
		// The bot may have been revoked since EnsureWebhookUser.
		return checkWebhookUser(ctx, tx, stored.User.ID, stored.User.Name, stored.User.Inactive)
	})
	return stored, err
}

func insertWebhook(ctx context.Context, tx *directory.Tx, w Webhook) (Webhook, error) {
	err := tx.Run(ctx, `INSERT INTO webhooks (workspace, generation, id, bot, channel, locked, hash, created_by, created)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
		w.ID, w.User.ID, w.Channel, directory.BoolToInt(w.Locked), w.Hash, w.CreatedBy, tx.Now().UnixMicro())
	if err != nil {
		return w, err
	}
	if w, err = readWebhook(ctx, tx.Reader(), w.ID); err != nil {
		return w, err
	}
	return w, tx.Audit(ctx, w.auditEntry("webhook.create"))
}

// replaceWebhook revokes the webhook old, and creates one with its settings and the ID, Hash and
// CreatedBy of next. The ID changes so that a restore, which repeats revocations, cannot revive the old URL.
func replaceWebhook(ctx context.Context, d *directory.Cache, p topology.Place, old string, next Webhook) (stored Webhook, err error) {
	err = directory.Update(ctx, d, p, func(tx *directory.Tx) error {
		w, err := deleteWebhook(ctx, tx, old)
		if err != nil {
			return err
		}
		w.ID, w.Hash, w.CreatedBy = next.ID, next.Hash, next.CreatedBy
		stored, err = insertWebhook(ctx, tx, w)
		return err
	})
	return stored, err
}

// revokeWebhook deletes a webhook, and deactivates its user unless that has tokens or other webhooks.
func revokeWebhook(ctx context.Context, d *directory.Cache, p topology.Place, id string) error {
	return directory.Update(ctx, d, p, func(tx *directory.Tx) error {
		w, err := deleteWebhook(ctx, tx, id)
		if err == nil {
			_, err = tx.SetUnusedWebhookUserStatus(ctx, w.User.ID, true)
		}
		return err
	})
}

// deleteWebhook deletes and returns a webhook.
func deleteWebhook(ctx context.Context, tx *directory.Tx, id string) (Webhook, error) {
	w, err := readWebhook(ctx, tx.Reader(), id)
	if err != nil {
		return w, err
	}
	if err := tx.Run(ctx, `DELETE FROM webhooks WHERE workspace = $1 AND generation = $2 AND id = $3`, id); err != nil {
		return w, err
	}
	return w, tx.Audit(ctx, w.auditEntry("webhook.revoke"))
}

func (w Webhook) auditEntry(action string) directory.AuditEntry {
	return directory.AuditEntry{Action: action, Target: w.ID, Detail: w.User.Name + " in #" + w.ChannelName}
}
