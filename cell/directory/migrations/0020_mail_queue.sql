-- Email that waits for its first or next attempt. message is encrypted, because it can contain a link. Times are in µs: due is
-- the time of the next attempt, and the row is deleted after until.

-- +goose Up
CREATE TABLE mail_queue (
  workspace  TEXT    NOT NULL,
  generation BIGINT  NOT NULL,
  id         TEXT    NOT NULL,
  urgent     INTEGER NOT NULL,
  attempts   BIGINT  NOT NULL,
  due        BIGINT  NOT NULL,
  until      BIGINT  NOT NULL,
  message    TEXT    NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX mail_queue_by_due ON mail_queue (workspace, generation, urgent, due, id);

TRACK ROWS OF mail_queue;

-- +goose Down
IGNORE ROWS OF mail_queue;
DROP TABLE mail_queue;
