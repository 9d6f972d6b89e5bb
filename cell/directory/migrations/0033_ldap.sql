-- A workspace's LDAP server and its synchronization. Times are in µs.

-- +goose Up
-- One row per workspace. version changes with the settings. config, the pending request and the results are JSON or empty.
CREATE TABLE ldap_servers (
  workspace     TEXT   NOT NULL,
  generation    BIGINT NOT NULL,
  name          TEXT   NOT NULL,
  enabled       BIGINT NOT NULL,
  version       TEXT   NOT NULL,
  request       TEXT   NOT NULL,
  config        TEXT   NOT NULL,
  bind_password TEXT   NOT NULL,
  last_run      TEXT   NOT NULL,
  last_dry_run  TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);

-- The lease of the current run, and the times of the last and the next one. The rows stay in their cell, so a run that changes
-- nothing sends nothing to a standby or a backup. A workspace without a row is due.
CREATE TABLE ldap_schedules (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  name       TEXT   NOT NULL,
  holder     TEXT   NOT NULL,
  expires    BIGINT NOT NULL,
  finished   BIGINT NOT NULL,
  due        BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);

TRACK ROWS OF ldap_servers;

-- +goose Down
IGNORE ROWS OF ldap_servers;
DROP TABLE ldap_schedules;
DROP TABLE ldap_servers;
