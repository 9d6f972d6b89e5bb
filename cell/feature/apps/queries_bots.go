package apps

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// BotUser holds the fields of a bot's or webhook's user, read together with its credential.
type BotUser struct {
	ID                topology.UserID
	Name, DisplayName string
	Inactive          bool
	SignedOut         int64 // µs; claims issued up to this time are revoked
}

// BotHashes holds the hashes of a bot's tokens.
type BotHashes struct{ Token, AppToken string }

// Bot is a bot user that has tokens.
type Bot struct {
	BotUser
	Scopes    []string
	Hashes    BotHashes
	CreatedBy topology.UserID
	Created   int64 // µs
	Revoked   int64 // µs, or 0; also set while the bot is reserved

	// See queries_holders.go. Only BotWithHolder and BotsWithHolders always have the holder.
	Holder        topology.UserID
	Restricted    bool // the tokens can only post
	holderMissing bool
	// FormerURLHolder is a user who entered one of the app's request URLs and has left. See queries_urls.go.
	FormerURLHolder topology.UserID

	App *chat.AppSettings // nil unless the bot was created from a manifest
}

// reserved reports whether the row is from ReserveBot and has never had tokens.
func (b Bot) reserved() bool { return b.Revoked > 0 && b.Hashes.Token == "" }

const (
	botUserColumns = `u.id, u.name, u.display_name, u.inactive, u.signed_out`
	holderColumns  = `COALESCE(h.value, ''), CASE WHEN h.value IS NULL THEN 1 ELSE 0 END,
		CASE WHEN ` + directory.BotRestricted + ` THEN 1 ELSE 0 END, ` + directory.FormerURLHolder
	// The outer join makes both databases start from the bots, and COALESCE keeps them from reducing it to an inner join.
	selectBots = `SELECT ` + botUserColumns + `, b.scopes, b.token_hash, b.app_hash, b.created_by, b.created, b.revoked,
		COALESCE(a.settings, ''), ` + holderColumns + `
		FROM bots b LEFT JOIN users u ON u.workspace = b.workspace AND u.generation = b.generation AND u.id = b.id
		LEFT JOIN apps a ON a.workspace = b.workspace AND a.generation = b.generation AND a.bot = b.id` + directory.JoinBotHolder + `
		WHERE b.workspace = $1 AND b.generation = $2 AND COALESCE(u.id, '') <> ''`
)

func scanBot(s directory.Scanner) (b Bot, err error) {
	var scopes, settings string
	err = s.Scan(&b.ID, &b.Name, &b.DisplayName, &b.Inactive, &b.SignedOut,
		&scopes, &b.Hashes.Token, &b.Hashes.AppToken, &b.CreatedBy, &b.Created, &b.Revoked, &settings,
		&b.Holder, &b.holderMissing, &b.Restricted, &b.FormerURLHolder)
	if b.Scopes = strings.Fields(scopes); err == nil && settings != "" {
		err = json.Unmarshal([]byte(settings), &b.App)
	}
	return b, err
}

func errNoBot() error { return problem.New(problem.NotFound, "no such bot") }

// listBots returns the bots that are not revoked, sorted by name.
func listBots(ctx context.Context, d *directory.Cache, p topology.Place) ([]Bot, error) {
	return directory.Query(ctx, d, p, scanBot, selectBots+` AND b.revoked = 0 ORDER BY u.name`)
}

// LoadBot returns a bot, which may be revoked, or NotFound. It is never served from a cache.
func LoadBot(ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID) (Bot, error) {
	return directory.Read(ctx, d, p, func(ctx context.Context, r *directory.Reader) (Bot, error) { return readBot(ctx, r, id) })
}

func readBot(ctx context.Context, r *directory.Reader, id topology.UserID) (Bot, error) {
	rows, err := directory.Select(ctx, r, scanBot, selectBots+` AND b.id = $3`, id)
	return directory.FirstRow(rows, err, errNoBot())
}

// ReserveBot creates the user of a new bot, and a row in bots that counts as revoked until CreateBot
// stores the tokens. The row lets an interrupted request be repeated. Any other user with the name
// causes Conflict, because the tokens would expose its direct messages and private channels.
func ReserveBot(ctx context.Context, d *directory.Cache, p topology.Place, name, displayName string) (id topology.UserID, err error) {
	if err := directory.ValidateKey("name", name); err != nil {
		return "", err
	}
	err = directory.Update(ctx, d, p, func(tx *directory.Tx) error {
		id, err = reserveBot(ctx, tx, name, displayName)
		return err
	})
	return id, err
}

func reserveBot(ctx context.Context, tx *directory.Tx, name, displayName string) (topology.UserID, error) {
	u, err := tx.BotUserByName(ctx, name)
	if err != nil {
		return "", err
	}
	if u.ID != "" {
		tx.InvalidateUser(u.ID)
		return u.ID, checkReserved(ctx, tx, u)
	}
	if u, err = tx.CreateUser(ctx, directory.User{Name: name, DisplayName: displayName, Bot: true}, false); err != nil {
		return "", err
	}
	err = tx.Run(ctx, `INSERT INTO bots (workspace, generation, id, scopes, token_hash, app_hash, created_by, created, revoked)
		VALUES ($1, $2, $3, '', '', '', '', 0, 1)`, u.ID)
	return u.ID, err
}

// checkReserved returns Conflict unless u is an active user that ReserveBot created.
func checkReserved(ctx context.Context, tx *directory.Tx, u directory.User) error {
	bot, err := readBot(ctx, tx.Reader(), u.ID)
	switch {
	case problem.Is(err, problem.NotFound):
		return problem.New(problem.Conflict, "the name %q belongs to an imported bot or a webhook's user; choose another name", u.Name)
	case err != nil:
		return err
	case bot.Revoked == 0:
		return errBotExists()
	case !bot.reserved():
		return errBotRevoked(u.Name)
	case u.Inactive:
		return errBotDeactivated(u.Name)
	default:
		return nil
	}
}

func errBotExists() error {
	return problem.New(problem.Conflict, "a bot with this name exists; rotate its tokens or choose another name")
}

func errBotRevoked(name string) error {
	return problem.New(problem.Conflict, "the name %q belongs to a revoked bot; choose another name", name)
}

func errBotDeactivated(name string) error {
	return problem.New(problem.Conflict, "the bot user %q is deactivated; restore it or choose another name", name)
}

// CreateBot gives scopes and tokens to a user from ReserveBot.
func CreateBot(
	ctx context.Context, d *directory.Cache, p topology.Place, id, by topology.UserID, scopes []string, h BotHashes,
) (bot Bot, err error) {
	err = directory.Update(ctx, d, p, func(tx *directory.Tx) (err error) {
		if bot, err = storeTokens(ctx, tx, id, by, scopes, h); err != nil {
			return err
		}
		detail := bot.Name + " with " + describeScopes(scopes)
		return tx.Audit(ctx, directory.AuditEntry{Action: "bot.create", Target: string(id), Detail: detail})
	})
	return bot, err
}

func storeTokens(ctx context.Context, tx *directory.Tx, id, by topology.UserID, scopes []string, h BotHashes) (Bot, error) {
	if err := checkBotRoom(ctx, tx); err != nil {
		return Bot{}, err
	}
	created, err := tx.Exists(ctx, `UPDATE bots SET scopes = $4, token_hash = $5, app_hash = $6, created_by = $7, created = $8, revoked = 0
		WHERE workspace = $1 AND generation = $2 AND id = $3 AND revoked > 0 AND token_hash = '' RETURNING 1`,
		id, strings.Join(scopes, " "), h.Token, h.AppToken, by, tx.Now().UnixMicro())
	if err != nil {
		return Bot{}, err
	}
	if !created {
		return Bot{}, errBotExists()
	}
	bot, err := readBot(ctx, tx.Reader(), id)
	if err != nil {
		return Bot{}, err
	}
	err = putHolder(ctx, tx, &bot, by)
	return bot, err
}

func checkBotRoom(ctx context.Context, tx *directory.Tx) error {
	return checkRoom(ctx, tx, `bots WHERE revoked = 0 AND`, "bots", chat.BotsMax)
}

// checkRoom returns Conflict if the workspace has most rows. rows is a table name followed by the
// start of a WHERE clause.
func checkRoom(ctx context.Context, tx *directory.Tx, rows, noun string, most int) error {
	n, err := directory.QueryTx(ctx, tx, directory.ScanValue[int], `SELECT COUNT(*) FROM `+rows+` workspace = $1 AND generation = $2`)
	if err == nil && n[0] >= most {
		return problem.New(problem.Conflict, "the workspace has reached the limit of %d %s; revoke one first", most, noun)
	}
	return err
}

func describeScopes(scopes []string) string {
	switch {
	case len(scopes) == 0:
		return "no scopes"
	case len(scopes) == len(chat.BotScopes()):
		return "all scopes"
	case slices.Equal(scopes, chat.DefaultBotScopes()):
		return "default scopes"
	default:
		return strings.Join(scopes, ", ")
	}
}

// SetBotScopes replaces a bot's scopes and revokes its current claims.
func SetBotScopes(ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID, scopes []string) (Bot, error) {
	return updateBot(ctx, d, p, id, func(_ *directory.Tx, b *Bot) (directory.AuditEntry, error) {
		b.Scopes = scopes
		return directory.AuditEntry{Action: "bot.set_scopes", Detail: b.Name + " to " + describeScopes(scopes)}, nil
	})
}

// botEdit changes a bot, and returns the audit entry.
type botEdit func(*directory.Tx, *Bot) (directory.AuditEntry, error)

func rotateTokens(ctx context.Context, h BotHashes) botEdit {
	return func(tx *directory.Tx, b *Bot) (directory.AuditEntry, error) {
		err := tx.Run(ctx, `DELETE FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3`,
			BotHolderSetting(b.ID, b.Hashes))
		if err != nil {
			return directory.AuditEntry{}, err
		}
		b.Hashes = h
		err = tx.HoldScheduled(ctx, b.ID, "the bot's tokens were rotated after it was scheduled")
		return directory.AuditEntry{Action: "bot.rotate", Detail: b.Name}, err
	}
}

// RevokeBot revokes a bot's tokens and claims, deletes its webhooks, slash commands and scheduled messages, and
// deactivates its user. It does nothing if the bot is already revoked.
func RevokeBot(ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID) error {
	bot, err := updateBot(ctx, d, p, id, revokeTokens(ctx))
	if problem.Is(err, problem.NotFound) && bot.Revoked > 0 {
		return nil
	}
	return err
}

func revokeTokens(ctx context.Context) botEdit {
	return func(tx *directory.Tx, b *Bot) (directory.AuditEntry, error) {
		b.Revoked, b.Inactive = tx.Now().UnixMicro(), true
		return directory.AuditEntry{Action: "bot.revoke", Detail: b.Name}, tx.DeleteBotRows(ctx, b.ID)
	}
}

// updateBot edits a bot. For a revoked bot, it returns the bot and NotFound.
func updateBot(ctx context.Context, d *directory.Cache, p topology.Place, id topology.UserID, edit botEdit) (bot Bot, err error) {
	err = directory.Update(ctx, d, p, func(tx *directory.Tx) (err error) {
		tx.InvalidateUser(id) // also if nothing changes, because an earlier attempt may have failed after its commit
		if bot, err = readBot(ctx, tx.Reader(), id); err != nil {
			return err
		}
		if bot.Revoked > 0 {
			return errNoBot()
		}
		return editBot(ctx, tx, &bot, edit, "")
	})
	return bot, err
}

// editBot edits a bot, signs it out and audits the change, with note at the end of the entry's detail.
func editBot(ctx context.Context, tx *directory.Tx, bot *Bot, edit botEdit, note string) error {
	audit, err := edit(tx, bot)
	if err != nil {
		return err
	}
	err = tx.Run(ctx, `UPDATE bots SET scopes = $4, token_hash = $5, app_hash = $6, revoked = $7
		WHERE workspace = $1 AND generation = $2 AND id = $3`,
		bot.ID, strings.Join(bot.Scopes, " "), bot.Hashes.Token, bot.Hashes.AppToken, bot.Revoked)
	if err != nil {
		return err
	}
	if err := tx.SignOutBot(ctx, bot.ID, bot.Inactive); err != nil {
		return err
	}
	audit.Target, audit.Detail = string(bot.ID), audit.Detail+note
	return tx.Audit(ctx, audit)
}
