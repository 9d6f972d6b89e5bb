-- Standbys, the directory journal and restores. No statement reads or rewrites a table of workspace data.
--   timeline, assigned, assigned_role, standby_*: the stored assignment and its version
--   promoting:     the row is fenced at its new epoch until the promotion completes
--   swapping:      the row takes part in a move to the workspace's standby
--   journal:       triggers record changed rows in row_changes, as they do during a move
--   journal_floor: the journal has every change after this value of writes
--   journal_until: a backup needs the journal until this time (µs)
--   copied_*:      the primary's journal position that this copy has; 0 while the copy is not consistent
--   seeded:        the copy's logs and files have been copied too
--   restore_*:     the latest restore, the generation that it set aside, and what an abort puts back
--   outbox.log_key: the entry's idempotency key, if it cannot be derived from id and generation

-- +goose Up
ALTER TABLE workspaces ADD COLUMN timeline BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN assigned BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN assigned_role TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN standby_id BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN standby_cell TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN standby_generation BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN standby_status TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN promoting INTEGER NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN swapping INTEGER NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN journal INTEGER NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN journal_floor BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN journal_until BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN copied_epoch BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN copied_writes BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN seeded INTEGER NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN restore_id BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN restore_kept BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN restore_undo TEXT NOT NULL DEFAULT '';
CREATE INDEX workspaces_replicated ON workspaces (id) WHERE standby_id > 0;

ALTER TABLE outbox ADD COLUMN log_key TEXT NOT NULL DEFAULT '';

-- A copy's pending outbox entries, under the IDs that the primary gave them. A promotion moves them to the outbox.
CREATE TABLE copied_outbox (
  workspace  TEXT    NOT NULL,
  generation BIGINT  NOT NULL,
  id         BIGINT  NOT NULL,
  channel    TEXT    NOT NULL,
  kind       BIGINT  NOT NULL,
  author     TEXT    NOT NULL,
  subjects   TEXT    NOT NULL,
  at         BIGINT  NOT NULL,
  at_rev     BIGINT  NOT NULL,
  settings   TEXT    NOT NULL,
  blocks     INTEGER NOT NULL,
  log_key    TEXT    NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);

INSERT INTO counters (name, value) VALUES ('probe', 0);

TRACK ROWS OF outbox;
JOURNAL ROWS OF users;
JOURNAL ROWS OF signins;
JOURNAL ROWS OF signin_keys;
JOURNAL ROWS OF links;
JOURNAL ROWS OF addresses;
JOURNAL ROWS OF origins;
JOURNAL ROWS OF channels;
JOURNAL ROWS OF user_changes;
JOURNAL ROWS OF looks;
JOURNAL ROWS OF members;
JOURNAL ROWS OF purges;
JOURNAL ROWS OF settings;
JOURNAL ROWS OF files;
JOURNAL ROWS OF file_chunks;
JOURNAL ROWS OF file_usage;
JOURNAL ROWS OF audit_log;
JOURNAL ROWS OF accounts;
JOURNAL ROWS OF auth_tokens;
JOURNAL ROWS OF auth_attempts;
JOURNAL ROWS OF invitations;
JOURNAL ROWS OF sso_providers;
JOURNAL ROWS OF sso_identities;
JOURNAL ROWS OF bots;
JOURNAL ROWS OF webhooks;
JOURNAL ROWS OF bot_tickets;
JOURNAL ROWS OF bot_sockets;
JOURNAL ROWS OF bot_leases;
JOURNAL ROWS OF bot_commands;
JOURNAL ROWS OF command_runs;

-- +goose Down
UNJOURNAL ROWS OF users;
UNJOURNAL ROWS OF signins;
UNJOURNAL ROWS OF signin_keys;
UNJOURNAL ROWS OF links;
UNJOURNAL ROWS OF addresses;
UNJOURNAL ROWS OF origins;
UNJOURNAL ROWS OF channels;
UNJOURNAL ROWS OF user_changes;
UNJOURNAL ROWS OF looks;
UNJOURNAL ROWS OF members;
UNJOURNAL ROWS OF purges;
UNJOURNAL ROWS OF settings;
UNJOURNAL ROWS OF files;
UNJOURNAL ROWS OF file_chunks;
UNJOURNAL ROWS OF file_usage;
UNJOURNAL ROWS OF audit_log;
UNJOURNAL ROWS OF accounts;
UNJOURNAL ROWS OF auth_tokens;
UNJOURNAL ROWS OF auth_attempts;
UNJOURNAL ROWS OF invitations;
UNJOURNAL ROWS OF sso_providers;
UNJOURNAL ROWS OF sso_identities;
UNJOURNAL ROWS OF bots;
UNJOURNAL ROWS OF webhooks;
UNJOURNAL ROWS OF bot_tickets;
UNJOURNAL ROWS OF bot_sockets;
UNJOURNAL ROWS OF bot_leases;
UNJOURNAL ROWS OF bot_commands;
UNJOURNAL ROWS OF command_runs;
IGNORE ROWS OF outbox;
DELETE FROM counters WHERE name = 'probe';
DROP TABLE copied_outbox;
ALTER TABLE outbox DROP COLUMN log_key;
DROP INDEX workspaces_replicated;
ALTER TABLE workspaces DROP COLUMN restore_undo;
ALTER TABLE workspaces DROP COLUMN restore_kept;
ALTER TABLE workspaces DROP COLUMN restore_id;
ALTER TABLE workspaces DROP COLUMN seeded;
ALTER TABLE workspaces DROP COLUMN copied_writes;
ALTER TABLE workspaces DROP COLUMN copied_epoch;
ALTER TABLE workspaces DROP COLUMN journal_until;
ALTER TABLE workspaces DROP COLUMN journal_floor;
ALTER TABLE workspaces DROP COLUMN journal;
ALTER TABLE workspaces DROP COLUMN swapping;
ALTER TABLE workspaces DROP COLUMN promoting;
ALTER TABLE workspaces DROP COLUMN standby_status;
ALTER TABLE workspaces DROP COLUMN standby_generation;
ALTER TABLE workspaces DROP COLUMN standby_cell;
ALTER TABLE workspaces DROP COLUMN standby_id;
ALTER TABLE workspaces DROP COLUMN assigned_role;
ALTER TABLE workspaces DROP COLUMN assigned;
ALTER TABLE workspaces DROP COLUMN timeline;
