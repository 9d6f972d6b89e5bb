-- Users authenticate with single-use links, which create one sign-in per browser. Secrets are stored only as hashes.
-- A redeemed link records its sign-in, so that a retry gets the same result. A revoked sign-in (ended, µs) is kept until
-- no cache can still consider it valid. Keys authenticate a sign-in at edges that do not receive its cookie.
-- Each row expires at until (µs).

-- +goose Up
CREATE TABLE links (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  hash       TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  signin     TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, hash)
);
CREATE INDEX links_by_person ON links (workspace, generation, person);
CREATE INDEX links_by_end ON links (until);

CREATE TABLE signins (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  id         TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  hash       TEXT   NOT NULL,
  device     TEXT   NOT NULL,
  since      BIGINT NOT NULL,
  seen       BIGINT NOT NULL,
  until      BIGINT NOT NULL,
  ended      BIGINT NOT NULL DEFAULT 0,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX signins_by_person ON signins (workspace, generation, person);
CREATE INDEX signins_ended ON signins (workspace, generation, person) WHERE ended > 0;
CREATE INDEX signins_by_end ON signins (until);

CREATE TABLE signin_keys (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  signin     TEXT   NOT NULL,
  hash       TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, signin, hash)
);
CREATE INDEX signin_keys_by_end ON signin_keys (until);

-- +goose Down
DROP TABLE signin_keys;
DROP TABLE signins;
DROP TABLE links;
