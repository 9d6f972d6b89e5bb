-- While another cell copies a workspace, row_changes lists the rows that have changed: the table's name, the rest of the
-- primary key as a JSON array, and workspaces.writes at the last change. rowtriggers.go expands the TRACK and IGNORE lines.

-- +goose Up
CREATE TABLE row_changes (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  name       TEXT   NOT NULL,
  row_key    TEXT   NOT NULL,
  writes     BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, name, row_key)
);
CREATE INDEX row_changes_by_write ON row_changes (workspace, generation, writes, name, row_key);

TRACK ROWS OF users;
TRACK ROWS OF signins;
TRACK ROWS OF signin_keys;
TRACK ROWS OF links;
TRACK ROWS OF addresses;
TRACK ROWS OF origins;
TRACK ROWS OF channels;
TRACK ROWS OF user_changes;
TRACK ROWS OF looks;
TRACK ROWS OF members;
TRACK ROWS OF purges;

-- +goose Down
IGNORE ROWS OF users;
IGNORE ROWS OF signins;
IGNORE ROWS OF signin_keys;
IGNORE ROWS OF links;
IGNORE ROWS OF addresses;
IGNORE ROWS OF origins;
IGNORE ROWS OF channels;
IGNORE ROWS OF user_changes;
IGNORE ROWS OF looks;
IGNORE ROWS OF members;
IGNORE ROWS OF purges;
DROP TABLE row_changes;
