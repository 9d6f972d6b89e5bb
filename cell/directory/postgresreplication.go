package directory

import (
	"context"
	"database/sql"
)

// Warnings connects to the database and returns the risks that do not prevent opening a directory there.
func Warnings(ctx context.Context, cfg Config) (warnings []string, err error) {
	err = cfg.withConnection(ctx, func(ctx context.Context, _ Config, db *sql.DB) error {
		if warnings, err = replicationWarnings(ctx, db); err != nil { // a provider may deny access to the views
			warnings = []string{"cannot check whether replication is synchronous: " + messageOf(err)}
		}
		return nil
	})
	return warnings, err
}

// replicationWarnings warns if the server has replicas and does not wait for them. Any role can count the rows of
// pg_stat_replication, and a slot shows a replica that is disconnected.
func replicationWarnings(ctx context.Context, db *sql.DB) ([]string, error) {
	var replicated bool
	var standbys, commit string
	err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM pg_replication_slots WHERE slot_type = 'physical')
		OR EXISTS (SELECT 1 FROM pg_stat_replication r WHERE NOT EXISTS (SELECT 1 FROM pg_replication_slots WHERE active_pid = r.pid)),
		current_setting('synchronous_standby_names'), current_setting('synchronous_commit')`).Scan(&replicated, &standbys, &commit)
	if err != nil || !replicated || standbys != "" && commit != "local" {
		return nil, err
	}
	return []string{"replication is asynchronous, so a failover can lose acknowledged changes and lock their workspaces; " +
		"set synchronous_standby_names, and set synchronous_commit to on"}, nil
}
