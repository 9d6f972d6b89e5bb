-- Roles and the workspace's audit log. An owner is also an admin; guests and bots never are. role_changed is the time
-- of the user's latest role change (µs), or 0. audit_log.id counts a workspace's entries from 1, and ts is in µs.

-- +goose Up
ALTER TABLE users ADD COLUMN owner INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN guest INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN bot INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN role_changed BIGINT NOT NULL DEFAULT 0;
CREATE INDEX users_owners ON users (workspace, generation, owner, id) WHERE owner = 1;

CREATE TABLE audit_log (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  id         BIGINT NOT NULL,
  ts         BIGINT NOT NULL,
  actor      TEXT   NOT NULL,
  action     TEXT   NOT NULL,
  target     TEXT   NOT NULL,
  detail     TEXT   NOT NULL,
  address    TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);

TRACK ROWS OF audit_log;

-- +goose Down
IGNORE ROWS OF audit_log;
DROP TABLE audit_log;
DROP INDEX users_owners;
ALTER TABLE users DROP COLUMN role_changed;
ALTER TABLE users DROP COLUMN bot;
ALTER TABLE users DROP COLUMN guest;
ALTER TABLE users DROP COLUMN owner;
