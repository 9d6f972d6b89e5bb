package directory

import (
	"context"
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// ImportRecordPrefix starts the names of the settings that hold import records. They thus move, replicate and are restored with
// the data that they describe.
const ImportRecordPrefix = "import_record/"

// recordFormerMember keeps later imports from adding a user to an imported channel again.
func recordFormerMember(ctx context.Context, tx *txn, p topology.Place, channels []Channel, u topology.UserID) error {
	var rows [][]any
	for i := range channels {
		if ch := &channels[i]; ch.Origin != "" { // an importer's record with this name already lists the user
			name := ImportRecordPrefix + chat.ImportedMembersPrefix + string(ch.ID) + "/" + string(u)
			rows = append(rows, []any{p.Workspace, p.Generation, name, ch.ID, u})
		}
	}
	return addSettings(ctx, tx, rows)
}

// recordDeletedImport keeps later imports from creating a deleted channel again.
func recordDeletedImport(ctx context.Context, tx *txn, p topology.Place, row *Channel) error {
	if row.Origin == "" || row.Importing {
		return nil
	}
	return replaceSetting(ctx, tx, p, SettingKey{Name: ImportRecordPrefix + chat.ImportedChannelPrefix + string(row.ID)}, row.Origin)
}

// recordDeletedGroup keeps later imports from creating a deleted user group again.
func recordDeletedGroup(ctx context.Context, tx *txn, p topology.Place, g chat.UserGroup) error {
	if g.SlackID == "" {
		return nil
	}
	name := ImportRecordPrefix + chat.DeletedGroupPrefix + g.SlackID
	return tx.exec(ctx, insertSetting+`DO NOTHING`, p.Workspace, p.Generation, name, "", "1")
}

// recordFormerGroupMembers keeps later imports from adding the members who are about to be removed to a user group again.
func recordFormerGroupMembers(ctx context.Context, tx *txn, p topology.Place, g chat.UserGroup, us []topology.UserID) error {
	if g.SlackID == "" {
		return nil
	}
	for part := range slices.Chunk(filterStorable(us), maxQueryValues) {
		args := []any{p.Workspace, p.Generation, g.ID, ImportRecordPrefix + chat.FormerGroupMemberPrefix + g.SlackID + "/"}
		list := placeholders(&args, part)
		err := tx.exec(ctx, `INSERT INTO settings (workspace, generation, name, channel, value)
			SELECT workspace, generation, CAST($4 AS TEXT) || member, '', '1' FROM user_group_members
			WHERE workspace = $1 AND generation = $2 AND user_group = $3 AND member IN (`+list+`) ON CONFLICT DO NOTHING`, args...)
		if err != nil {
			return err
		}
	}
	return nil
}

// RecordDeletedEmoji keeps later imports from adding a deleted emoji again. Emoji have no origin, so it records every deletion
// in a workspace that has imported channels.
func (tx *Tx) RecordDeletedEmoji(ctx context.Context, name string) error {
	imported, err := tx.Exists(ctx, `SELECT 1 FROM channels WHERE workspace = $1 AND generation = $2 AND import_digest <> '' LIMIT 1`)
	if err != nil || !imported {
		return err
	}
	return tx.Run(ctx, insertSetting+`DO NOTHING`, ImportRecordPrefix+chat.ImportedEmojiPrefix+name, "", "1")
}
