package directory

import (
	"context"

	"parley/internal/problem"
	"parley/internal/topology"
)

// SettingKey identifies a setting. Settings move with their workspace and are purged with their
// channel. They are not cached.
type SettingKey struct {
	Name    string
	Channel topology.ChannelID // empty for a setting of the whole workspace
}

// Setting returns a setting's value, or "" if it is not set.
func (d *Directory) Setting(ctx context.Context, p topology.Place, k SettingKey) (string, error) {
	scan := func(s scanner) (v string, err error) { err = s.Scan(&v); return v, err }
	vs, err := queryAll(ctx, d, scan, `SELECT value FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3 AND channel = $4`,
		p.Workspace, p.Generation, k.Name, k.Channel)
	if len(vs) == 0 {
		return "", err
	}
	return d.keys.decryptSetting(k.Name, vs[0]), err
}

// PutSetting stores a setting, or removes it if value is empty. It returns NotFound for an unknown
// channel.
func (d *Directory) PutSetting(ctx context.Context, p topology.Place, k SettingKey, value string) error {
	if value == "" {
		return d.writeSetting(ctx, p, k, `DELETE FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3 AND channel = $4`)
	}
	return d.writeSetting(ctx, p, k, insertSetting+`DO UPDATE SET value = excluded.value`, d.keys.encryptSetting(k.Name, value))
}

// InitSetting stores a setting unless it is already set, and returns the stored value.
func (d *Directory) InitSetting(ctx context.Context, p topology.Place, k SettingKey, value string) (string, error) {
	if err := d.writeSetting(ctx, p, k, insertSetting+`DO NOTHING`, d.keys.encryptSetting(k.Name, value)); err != nil {
		return "", err
	}
	return d.Setting(ctx, p, k)
}

const insertSetting = `INSERT INTO settings (workspace, generation, name, channel, value) VALUES ($1, $2, $3, $4, $5)
	ON CONFLICT (workspace, generation, name, channel) `

func (d *Directory) writeSetting(ctx context.Context, p topology.Place, k SettingKey, statement string, args ...any) error {
	return d.writeTx(ctx, p, func(tx *txn) error {
		if k.Channel != "" {
			found, err := exists(ctx, tx, `SELECT 1 FROM channels WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, k.Channel)
			if err != nil {
				return err
			}
			if !found {
				return problem.New(problem.NotFound, "no such channel")
			}
		}
		return tx.exec(ctx, statement, append([]any{p.Workspace, p.Generation, k.Name, k.Channel}, args...)...)
	})
}

// PlacesWithSetting returns the workspace generations in which a setting is set for the workspace or
// for any of its channels. It includes copies that the cell does not serve.
func (d *Directory) PlacesWithSetting(ctx context.Context, name string) ([]topology.Place, error) {
	scan := func(s scanner) (p topology.Place, err error) {
		err = s.Scan(&p.Workspace, &p.Generation)
		return p, err
	}
	return queryAll(ctx, d, scan, `SELECT DISTINCT workspace, generation FROM settings WHERE name = $1 ORDER BY workspace, generation`, name)
}

// ChannelSettings returns the values of a setting for all channels that have it. The workspace's own
// value has the empty channel ID.
func (d *Directory) ChannelSettings(ctx context.Context, p topology.Place, name string) (map[topology.ChannelID]string, error) {
	out := map[topology.ChannelID]string{}
	scan := func(s scanner) (ch topology.ChannelID, err error) {
		var v string
		err = s.Scan(&ch, &v)
		out[ch] = d.keys.decryptSetting(name, v)
		return ch, err
	}
	_, err := queryAll(ctx, d, scan, `SELECT channel, value FROM settings WHERE workspace = $1 AND generation = $2 AND name = $3`, p.Workspace, p.Generation, name)
	return out, err
}

// addSettings inserts the settings that do not exist yet. A row has a workspace, a generation, a name, a channel and a value.
func addSettings(ctx context.Context, tx *txn, rows [][]any) error {
	const columns = `workspace, generation, name, channel, value`
	return execSet(ctx, tx, columns, rows, `INSERT INTO settings (`+columns+`) SELECT * FROM input WHERE true ON CONFLICT DO NOTHING`)
}
