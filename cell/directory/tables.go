package directory

import (
	"slices"
	"strings"

	"parley/internal/problem"
)

// table declares how the directory treats one table. No property has a valid zero value, and
// TestTables_MatchTheSchema compares each with the migrations.
type table struct {
	name        string
	owner       owner
	key         string // columns that identify a row within a workspace generation
	unique      string // other columns that are each unique within a generation
	copying     copying
	credentials credentials
	deletion    deletion
}

// owner names the package under cell/feature that has a table's queries. TestTables_AreNamedOnlyByTheirOwners keeps the
// table out of the SQL of other features.
type owner string

// core is the owner of the tables whose queries are in this package.
const core owner = "directory"

// copying states whether a table's rows reach other cells.
type copying uint8

const (
	// local rows stay in their cell.
	local copying = iota + 1
	// replicated rows are copied by moves, standbys and backups. The migration needs TRACK ROWS OF.
	replicated
	// journaled is like replicated, except that a move does not copy the rows.
	journaled
)

// credentials states what recovery.RevokeAll does to a table. After a forced failover or a restore, the
// table may lack a revocation that was acknowledged.
type credentials uint8

const (
	// noCredentials means that no row authenticates a user or a bot.
	noCredentials credentials = iota + 1
	// revokeByDelete makes RevokeAll delete all rows.
	revokeByDelete
	// revokeByUpdate means that the rows must stay, and RevokeAll has a statement for the table.
	revokeByUpdate
	// keepCredentials is for long-lived credentials, without which nobody could sign in again.
	keepCredentials
)

// deletion is the set of events that delete a table's rows.
type deletion uint8

const (
	withWorkspace deletion = 1 << iota // the purge of the workspace generation
	withChannel                        // the purge of the channel in channelColumn
	withBot                            // the revocation of the bot in botColumn
	onExpiry                           // ForgetOver, after the time in the column until
	notPurged                          // the rows outlive any workspace generation
)

const scheduledTable = "scheduled_items"

// tables declares every table. A copy writes them in this order and a purge empties them in reverse,
// so a table follows those that it refers to. The literals have no field names, so that the compiler
// rejects a declaration that omits a property.
func tables() []table {
	return []table{
		{"workspaces", core, "id", "", local, revokeByUpdate, notPurged}, // the row stays, so that late commands are refused
		{"counters", core, "name", "", local, noCredentials, notPurged},
		{"leases", core, "name", "", local, noCredentials, notPurged},

		{"users", core, "id", "name", replicated, revokeByUpdate, withWorkspace},
		{"user_prefixes", core, "prefix, name", "", local, noCredentials, withWorkspace}, // each cell derives it from users
		{"user_sort_keys", core, "person", "", local, noCredentials, withWorkspace},      // likewise
		{"signins", core, "id", "", replicated, revokeByDelete, withWorkspace | onExpiry},
		{"signin_keys", core, "signin, hash", "", replicated, revokeByDelete, withWorkspace | onExpiry},
		{"links", core, "hash", "", replicated, revokeByDelete, withWorkspace | onExpiry},
		{"addresses", core, "address, person", "", replicated, noCredentials, withWorkspace},
		{"origins", core, "origin", "", replicated, noCredentials, withWorkspace},
		{"user_groups", core, "id", "handle", replicated, noCredentials, withWorkspace},
		{"user_group_members", core, "user_group, member", "", replicated, noCredentials, withWorkspace},

		{"channels", core, "id", "name, number", replicated, noCredentials, withWorkspace},
		{outboxTable, core, "id", "", journaled, noCredentials, withWorkspace | withChannel}, // empty at a move's cutover
		{"user_changes", core, "member, urev", "", replicated, noCredentials, withWorkspace},
		{"files", "files", "id", "", replicated, noCredentials, withWorkspace}, // its owner purges a channel's rows, with their blobs
		{"file_chunks", "files", "file, start", "", replicated, noCredentials, withWorkspace},
		{"file_usage", "files", "name", "", replicated, noCredentials, withWorkspace},
		{"emoji", "emoji", "name", "", replicated, noCredentials, withWorkspace},
		{"settings", core, "name, channel", "", replicated, noCredentials, withWorkspace | withChannel},
		{"link_previews", "previews", "channel, message, id", "", replicated, noCredentials, withWorkspace | withChannel | onExpiry},
		{"message_streams", "streams", "channel, message", "", replicated, noCredentials, withWorkspace | withChannel | onExpiry},
		{"looks", core, "channel, since, person", "", replicated, noCredentials, withWorkspace | withChannel},
		{"members", core, "channel, member", "", replicated, noCredentials, withWorkspace | withChannel},
		{"audit_log", core, "id", "", replicated, noCredentials, withWorkspace},

		{"accounts", core, "person", "", replicated, keepCredentials, withWorkspace},
		{"invitations", core, "id", "", replicated, revokeByUpdate, withWorkspace | onExpiry},
		{"auth_tokens", core, "hash", "", replicated, revokeByDelete, withWorkspace | onExpiry},
		{"auth_attempts", core, "subject, address", "", replicated, noCredentials, withWorkspace | onExpiry},
		{"sso_providers", core, "name", "", replicated, keepCredentials, withWorkspace},
		{"ldap_servers", "provision", "name", "", replicated, keepCredentials, withWorkspace},
		{"ldap_schedules", "provision", "name", "", local, noCredentials, withWorkspace},
		{"sso_identities", core, "issuer, subject", "", replicated, keepCredentials, withWorkspace},
		{"provisioned_users", "provision", "person, source", "", replicated, keepCredentials, withWorkspace},
		{"provisioned_groups", "provision", "user_group", "", replicated, noCredentials, withWorkspace},

		{"bots", "apps", "id", "", replicated, keepCredentials, withWorkspace},
		{"apps", "apps", "bot", "", replicated, keepCredentials, withWorkspace | withBot},
		{"webhooks", "apps", "id", "", replicated, keepCredentials, withWorkspace | withChannel | withBot},
		{"command_runs", "apps", "id", "", replicated, revokeByDelete, withWorkspace},
		{"bot_commands", "apps", "name", "", replicated, noCredentials, withWorkspace | withBot},
		{"bot_leases", "apps", "bot", "", replicated, revokeByDelete, withWorkspace}, // holds cursors of the previous timeline
		{"bot_sockets", "apps", "bot, edge", "", replicated, revokeByDelete, withWorkspace},
		{"bot_tickets", "apps", "hash", "", replicated, revokeByDelete, withWorkspace},
		{"app_deliveries", "apps", "bot", "", replicated, noCredentials, withWorkspace | withBot},
		{"app_events", "apps", "seq", "", replicated, revokeByDelete, withWorkspace | withChannel | onExpiry}, // bot_leases has the cursors

		{"app_views", "apps", "id", "", replicated, noCredentials, withWorkspace | withBot | onExpiry},
		{"modal_stacks", "apps", "person", "", replicated, noCredentials, withWorkspace | onExpiry},
		{"ephemeral_messages", "apps", "person, id", "", replicated, noCredentials, withWorkspace | withChannel | withBot | onExpiry},
		{"offered_options", "apps", "bot, person", "", replicated, noCredentials, withWorkspace | withBot | onExpiry},

		{mailTable, core, "id", "", replicated, revokeByDelete, withWorkspace | onExpiry}, // messages contain links
		{scheduledTable, "scheduler", "id", "", replicated, noCredentials, withWorkspace | withChannel | withBot},
		{"scheduled_queues", "scheduler", "name", "", replicated, noCredentials, withWorkspace},

		{copiedOutbox, core, "id", "", local, noCredentials, withWorkspace},
		{"row_changes", core, "name, row_key", "", local, noCredentials, withWorkspace},
		{"purges", core, "channel", "", replicated, noCredentials, notPurged}, // a purge deletes its own row last
	}
}

func (t table) keys() []string { return strings.Split(t.key, ", ") }

func (t table) uniqueColumns() []string { return strings.Fields(strings.ReplaceAll(t.unique, ",", "")) }

func (t table) channelColumn() string {
	if t.name == scheduledTable {
		return "target"
	}
	return "channel"
}

func (t table) botColumn() string {
	if t.name == scheduledTable {
		return "person"
	}
	return "bot"
}

func tablesWhere(keep func(table) bool) []table {
	return slices.DeleteFunc(tables(), func(t table) bool { return !keep(t) })
}

// tablesDeleted returns the tables whose rows the event deletes, in the order of deletion.
func tablesDeleted(event deletion) []table {
	all := tablesWhere(func(t table) bool { return t.deletion&event != 0 })
	slices.Reverse(all)
	return all
}

// copiedTables returns the tables that a move copies, in dependency order.
func copiedTables() []table {
	return tablesWhere(func(t table) bool { return t.copying == replicated })
}

// journalTables returns the tables that a standby or a backup copies.
func journalTables() []table {
	return append(copiedTables(), tablesWhere(func(t table) bool { return t.copying == journaled })...)
}

// CopiedTables returns the names of the tables that a move copies.
func CopiedTables() []string { return tableNames(copiedTables()) }

// JournalTables returns the names of the tables that a standby or a backup copies, which are those
// that Table accepts.
func JournalTables() []string { return tableNames(journalTables()) }

func tableNames(tables []table) []string {
	var names []string
	for _, t := range tables {
		names = append(names, t.name)
	}
	return names
}

func journalTable(name string) (table, error) {
	for _, t := range tables() {
		if t.name == name && t.copying != local {
			return t, nil
		}
	}
	return table{}, problem.Field("table", "unknown workspace table %.80q; this cell runs an older version", name)
}
