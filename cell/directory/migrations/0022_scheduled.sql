-- Scheduled messages and reminders. Times are in µs. target is the channel of the post, whose purge deletes the
-- item. wall is the first occurrence on the author's clock, written as UTC. wake is the time of the next attempt, and
-- claimed that of the first one, or 0.
--
-- scheduled_queues has the earliest wake of each workspace, so that a poll reads one row per workspace that has work.

-- +goose Up
CREATE TABLE scheduled_items (
  workspace    TEXT    NOT NULL,
  generation   BIGINT  NOT NULL,
  id           TEXT    NOT NULL,
  person       TEXT    NOT NULL,
  kind         TEXT    NOT NULL,
  target       TEXT    NOT NULL,
  thread_root  TEXT    NOT NULL,
  broadcast    INTEGER NOT NULL,
  link         TEXT    NOT NULL,
  link_channel TEXT    NOT NULL,
  created      BIGINT  NOT NULL,
  recurrence   TEXT    NOT NULL,
  wall         BIGINT  NOT NULL,
  due          BIGINT  NOT NULL,
  wake         BIGINT  NOT NULL,
  claimed      BIGINT  NOT NULL,
  attempts     BIGINT  NOT NULL,
  failure      TEXT    NOT NULL,
  body         TEXT    NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX scheduled_items_by_wake ON scheduled_items (workspace, generation, wake, created);
CREATE INDEX scheduled_items_by_person ON scheduled_items (workspace, generation, person);

CREATE TABLE scheduled_queues (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  name       TEXT   NOT NULL,
  wake       BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);
CREATE INDEX scheduled_queues_by_wake ON scheduled_queues (wake);

TRACK ROWS OF scheduled_items;
TRACK ROWS OF scheduled_queues;

-- +goose Down
IGNORE ROWS OF scheduled_items;
IGNORE ROWS OF scheduled_queues;
DROP TABLE scheduled_queues;
DROP TABLE scheduled_items;
