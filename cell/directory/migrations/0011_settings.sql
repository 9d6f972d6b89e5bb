-- Settings of a workspace, such as its retention period. channel is empty for a setting of the whole workspace.

-- +goose Up
CREATE TABLE settings (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  name       TEXT   NOT NULL,
  channel    TEXT   NOT NULL,
  value      TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, name, channel)
);
CREATE INDEX settings_by_name ON settings (name, workspace, generation);

TRACK ROWS OF settings;

-- +goose Down
IGNORE ROWS OF settings;
DROP TABLE settings;
