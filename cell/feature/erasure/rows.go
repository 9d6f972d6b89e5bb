package erasure

import (
	"context"

	"parley/cell/change/keywords"
	"parley/cell/directory"
	"parley/cell/feature/provision"
	"parley/cell/store/readstate"
	"parley/internal/topology"
)

// userRows maps a table to the condition for the rows that are deleted with the user $3. A test requires a
// decision for every other table.
func userRows() map[string]string {
	const person = `person = $3`
	return map[string]string{
		"accounts": person, "addresses": person, "sso_identities": person, "provisioned_users": person,
		"scheduled_items": person, "command_runs": person,
		"app_views": person, "modal_stacks": person, "ephemeral_messages": person, "offered_options": person,
		"user_group_members": `member = $3`,
		// Devices, keywords and notification preferences.
		"settings": `name IN ('notify/user/' || $3, '` + keywords.SettingPrefix + `' || $3, 'channel_notice.' || $3, 'dismissed_notice.' || $3)`,
	}
}

// tablesWithPersonalKeys returns the tables whose primary keys, which the journal records, identify a person.
func tablesWithPersonalKeys() []string {
	return []string{"addresses", "origins", "sso_identities"}
}

func deleteRows(ctx context.Context, tx *directory.Tx, u topology.UserID) error {
	_, err := tx.Exec(ctx, `UPDATE user_groups SET members = members - 1`+where+`id IN (SELECT user_group FROM user_group_members`+where+`member = $3)`, u)
	if err != nil {
		return err
	}
	// The reports of LDAP runs can name any user.
	if _, err := tx.Exec(ctx, `UPDATE ldap_servers SET last_run = '', last_dry_run = '' WHERE workspace = $1 AND generation = $2`); err != nil {
		return err
	}
	if err := tx.PutSetting(ctx, provision.SettingSCIMDoubts, ""); err != nil { // so can these, and the provider's retries add them again
		return err
	}
	for table, condition := range userRows() {
		if _, err := tx.Exec(ctx, `DELETE FROM `+table+where+condition, u); err != nil {
			return err
		}
	}
	return nil
}

// clearRecords replaces the user's records that can hold text with tombstones. The other kinds hold only IDs and positions.
func (s *Service) clearRecords(ctx context.Context, u readstate.User) error {
	var tombstones []readstate.Record
	for _, kind := range []readstate.Kind{readstate.KindDraft, readstate.KindSidebar, readstate.KindPreference} {
		records, err := readstate.AllRecords(ctx, s.deps.Records, readstate.Query{User: u, Kind: kind})
		if err != nil {
			return err
		}
		for _, r := range records {
			if r.Value != "" {
				r.Version, r.Value = r.Version+1, ""
				tombstones = append(tombstones, r)
			}
		}
	}
	if len(tombstones) == 0 {
		return nil
	}
	return s.deps.Records.PutRecords(ctx, tombstones)
}
