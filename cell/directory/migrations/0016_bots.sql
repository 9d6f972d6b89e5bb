-- Bots and incoming webhooks. Each acts as a user with the bot flag. Secrets are stored as SHA-256 hashes, scopes are
-- separated by spaces, and times are in µs. A revoked bot keeps its row, so that its tokens get a specific error.
-- A bot that is being created counts as revoked and has empty hashes.

-- +goose Up
CREATE TABLE bots (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  id         TEXT   NOT NULL,
  scopes     TEXT   NOT NULL,
  token_hash TEXT   NOT NULL,
  app_hash   TEXT   NOT NULL,
  created_by TEXT   NOT NULL,
  created    BIGINT NOT NULL,
  revoked    BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);

CREATE TABLE webhooks (
  workspace  TEXT    NOT NULL,
  generation BIGINT  NOT NULL,
  id         TEXT    NOT NULL,
  bot        TEXT    NOT NULL,
  channel    TEXT    NOT NULL,
  locked     INTEGER NOT NULL,
  hash       TEXT    NOT NULL,
  created_by TEXT    NOT NULL,
  created    BIGINT  NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);

TRACK ROWS OF bots;
TRACK ROWS OF webhooks;

-- +goose Down
IGNORE ROWS OF bots;
IGNORE ROWS OF webhooks;
DROP TABLE webhooks;
DROP TABLE bots;
