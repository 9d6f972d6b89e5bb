-- Account status. Deactivating or signing out a user revokes the tokens issued up to signed_out (µs). entry is the cell's
-- change counter at the last such change, or 0 if there was none in this cell. tools_since is the revocation time for
-- service tokens. looks records audited admin access to private channels: the admin (empty for a service token), the
-- start and end (µs), and the reason.

-- +goose Up
ALTER TABLE users ADD COLUMN inactive INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN signed_out BIGINT NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN entry BIGINT NOT NULL DEFAULT 0;
CREATE INDEX users_by_entry ON users (entry) WHERE entry > 0;
ALTER TABLE workspaces ADD COLUMN tools_since BIGINT NOT NULL DEFAULT 0;
CREATE TABLE looks (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  channel    TEXT   NOT NULL,
  since      BIGINT NOT NULL,
  person     TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  why        TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, channel, since, person)
);

-- +goose Down
DROP TABLE looks;
ALTER TABLE workspaces DROP COLUMN tools_since;
DROP INDEX users_by_entry;
ALTER TABLE users DROP COLUMN entry;
ALTER TABLE users DROP COLUMN signed_out;
ALTER TABLE users DROP COLUMN inactive;
