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

const settingIcon = "workspace_icon"

// SettingCallTemplate holds the link template for calls. Calls are off while it is not set.
const SettingCallTemplate = "calls.link_template"

// WorkspaceName returns the name that users see.
func (d *Directory) WorkspaceName(ctx context.Context, w Workspace) (string, error) {
	name, err := d.Setting(ctx, w.Place(), SettingKey{Name: settingName})
	return cmp.Or(name, w.Name), err
}

// DescribeWorkspace returns a workspace as users see it. While the database is unavailable, the result has
// the name in the row.
func (d *Directory) DescribeWorkspace(ctx context.Context, w Workspace) chat.SessionWorkspace {
	described, _ := d.ReadWorkspaceDescription(ctx, w) // these settings are not worth failing a sign-in or an email
	return described
}

// ReadWorkspaceDescription returns the result of DescribeWorkspace, and an error if that lacks the workspace's settings.
func (d *Directory) ReadWorkspaceDescription(ctx context.Context, w Workspace) (chat.SessionWorkspace, error) {
	values, err := d.Settings(ctx, w.Place(), "", []string{settingName, settingIcon, SettingCallTemplate})
	return chat.SessionWorkspace{
		ID: w.ID, Slug: w.Slug, Name: cmp.Or(values[SettingKey{Name: settingName}], w.Name),
		Icon:     values[SettingKey{Name: settingIcon}],
		CallsOff: err == nil && values[SettingKey{Name: SettingCallTemplate}] == "",
	}, err
}

// SetWorkspaceName sets and audits the name that users see. An empty name selects the one in the
// workspace's row.
func (d *Directory) SetWorkspaceName(ctx context.Context, p topology.Place, name string) error {
	if err := ValidateText("name", name); err != nil {
		return err
	}
	return d.putAuditedSetting(ctx, p, SettingKey{Name: settingName}, name, AuditEntry{Action: "workspace.rename", Detail: cmp.Or(name, "default name")})
}

// SetWorkspaceIcon sets and audits the text that stands for the workspace. An empty icon removes it.
func (d *Directory) SetWorkspaceIcon(ctx context.Context, p topology.Place, icon string) error {
	if err := ValidateText("icon", icon); err != nil {
		return err
	}
	return d.putAuditedSetting(ctx, p, SettingKey{Name: settingIcon}, icon, AuditEntry{Action: "workspace.set_icon", Detail: icon})
}

// putAuditedSetting stores a setting together with an audit entry, unless it already has the value.
func (d *Directory) putAuditedSetting(ctx context.Context, p topology.Place, key SettingKey, value string, entry AuditEntry) error {
	return d.writeTx(ctx, p, func(tx *txn) error {
		stored, err := queryRows(ctx, tx, scanSetting, `SELECT name, channel, value FROM settings`+whereSetting, p.Workspace, p.Generation, key.Name, key.Channel)
		if err != nil || settingsOf(stored)[key] == value {
			return err
		}
		if err := replaceSetting(ctx, tx, p, key, value); err != nil {
			return err
		}
		return insertAudit(ctx, tx, p, entry)
	})
}
