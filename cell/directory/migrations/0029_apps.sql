-- Bots that were created from a Slack app manifest. settings and unsupported are JSON, and signing_secret is encrypted.

-- +goose Up
CREATE TABLE apps (
  workspace      TEXT   NOT NULL,
  generation     BIGINT NOT NULL,
  bot            TEXT   NOT NULL,
  settings       TEXT   NOT NULL,
  unsupported    TEXT   NOT NULL,
  signing_secret TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, bot)
);

TRACK ROWS OF apps;

-- +goose Down
IGNORE ROWS OF apps;
DROP TABLE apps;
