-- The messages that bots are streaming. content is the JSON of the message's rich content with all acknowledged appends, and
-- is empty once the stream has ended. requests identifies the latest appends. Times are in µs: appended is that of the last
-- append, wake is when the message must next be compared with content, and the row is deleted after until.

-- +goose Up
CREATE TABLE message_streams (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  channel    TEXT   NOT NULL,
  message    TEXT   NOT NULL,
  appended   BIGINT NOT NULL,
  wake       BIGINT NOT NULL,
  until      BIGINT NOT NULL,
  requests   TEXT   NOT NULL,
  content    TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, channel, message)
);
CREATE INDEX message_streams_by_wake ON message_streams (wake);
CREATE INDEX message_streams_by_until ON message_streams (workspace, generation, until);

TRACK ROWS OF message_streams;

-- +goose Down
IGNORE ROWS OF message_streams;
DROP TABLE message_streams;
