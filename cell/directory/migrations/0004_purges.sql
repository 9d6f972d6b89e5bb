-- A deletion takes effect in the other tables immediately. Its row stays in purges until all of the cell's stores have
-- removed the data. An empty channel means a whole workspace generation. entry is the cell's change counter at the deletion.
-- outbox.at_rev is the head rev that a channel must have to be deleted, or 0 for any.

-- +goose Up
CREATE TABLE purges (
  entry      BIGINT NOT NULL PRIMARY KEY,
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  channel    TEXT   NOT NULL,
  author     TEXT   NOT NULL,
  since      BIGINT NOT NULL,
  looks      BIGINT NOT NULL DEFAULT 0,
  due        BIGINT NOT NULL,
  UNIQUE (workspace, generation, channel)
);
ALTER TABLE outbox ADD COLUMN at_rev BIGINT NOT NULL DEFAULT 0;

-- +goose Down
ALTER TABLE outbox DROP COLUMN at_rev;
DROP TABLE purges;
