-- The cached previews of the links in messages. content is JSON, or empty if the page has no preview. Times are in µs: posted is
-- the time of the message, and the row is deleted after until.

-- +goose Up
CREATE TABLE link_previews (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  channel    TEXT   NOT NULL,
  message    TEXT   NOT NULL,
  id         TEXT   NOT NULL,
  posted     BIGINT NOT NULL,
  until      BIGINT NOT NULL,
  content    TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, channel, message, id)
);
CREATE INDEX link_previews_by_until ON link_previews (workspace, generation, until);

TRACK ROWS OF link_previews;

-- +goose Down
IGNORE ROWS OF link_previews;
DROP TABLE link_previews;
