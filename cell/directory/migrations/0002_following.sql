-- Several processes may share the tables, and each polls for changes to invalidate its caches. The changed and entry
-- columns hold the value of the cell's change counter at the time of the write.

-- +goose Up
ALTER TABLE workspaces ADD COLUMN changed BIGINT NOT NULL DEFAULT 0;
CREATE INDEX workspaces_by_change ON workspaces (changed);
ALTER TABLE user_changes ADD COLUMN entry BIGINT NOT NULL DEFAULT 0;
CREATE INDEX user_changes_by_entry ON user_changes (entry);

CREATE TABLE leases (
  name   TEXT   NOT NULL PRIMARY KEY,
  holder TEXT   NOT NULL,
  until  BIGINT NOT NULL
);

-- +goose Down
DROP TABLE leases;
DROP INDEX user_changes_by_entry;
ALTER TABLE user_changes DROP COLUMN entry;
DROP INDEX workspaces_by_change;
ALTER TABLE workspaces DROP COLUMN changed;
