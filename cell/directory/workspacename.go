package directory

import (
	"cmp"
	"context"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// settingName holds the name that an admin gave the workspace. The name in the workspace's row belongs to
// the control plane, which writes it again in a move, a failover and a reconciliation.
const settingName = "workspace_name"

// WorkspaceName returns the name that users see.
func (d *Directory) WorkspaceName(ctx context.Context, w Workspace) (string, error) {
	name, err := d.Setting(ctx, w.Place(), SettingKey{Name: settingName})
	return cmp.Or(name, w.Name), err
}

// DescribeWorkspace returns a workspace as users see it. While the database is unavailable, the result has
// the name in the row.
func (d *Directory) DescribeWorkspace(ctx context.Context, w Workspace) chat.SessionWorkspace {
	name, _ := d.WorkspaceName(ctx, w) // a name is not worth failing a sign-in or an email
	return chat.SessionWorkspace{ID: w.ID, Slug: w.Slug, Name: name}
}

// SetWorkspaceName sets and audits the name that users see. An empty name selects the one in the
// workspace's row.
func (d *Directory) SetWorkspaceName(ctx context.Context, p topology.Place, name string) error {
	if err := validateText("name", name); err != nil {
		return err
	}
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		key := SettingKey{Name: settingName}
		stored, err := queryRows(ctx, tx, scanSetting, `SELECT name, channel, value FROM settings`+whereSetting, p.Workspace, p.Generation, key.Name, key.Channel)
		if err != nil || settingsOf(stored)[key] == name {
			return err
		}
		if err := replaceSetting(ctx, tx, p, key, name); err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, AuditEntry{Action: "workspace.rename", Detail: cmp.Or(name, "default name")})
	})
}
