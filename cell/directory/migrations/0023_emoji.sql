-- Custom emoji. An alias has alias_for, and repeats the file of its target, which is empty for a standard emoji.
-- workspaces.emoji_changed puts changes to a workspace's emoji into the change feed.

-- +goose Up
CREATE TABLE emoji (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  name       TEXT   NOT NULL,
  file       TEXT   NOT NULL,
  alias_for  TEXT   NOT NULL,
  creator    TEXT   NOT NULL,
  ts         BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);

ALTER TABLE workspaces ADD COLUMN emoji_changed BIGINT NOT NULL DEFAULT 0;
CREATE INDEX workspaces_by_emoji_changed ON workspaces (emoji_changed);

TRACK ROWS OF emoji;

-- +goose Down
IGNORE ROWS OF emoji;
DROP INDEX workspaces_by_emoji_changed;
ALTER TABLE workspaces DROP COLUMN emoji_changed;
DROP TABLE emoji;
