-- Users and channels can be imported. An origin is an ID in the external system, and a shared email address identifies
-- two accounts as the same user. folded is the normalized name used for comparisons. SQL cannot compute it, because
-- lower() differs between databases, so rows from earlier versions are backfilled when the directory is opened.

-- +goose Up
ALTER TABLE users ADD COLUMN folded TEXT NULL;
CREATE INDEX users_by_folded ON users (workspace, generation, folded);
CREATE INDEX users_unfolded ON users (workspace, generation, id) WHERE folded IS NULL;

CREATE TABLE origins (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  origin     TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, origin)
);
CREATE INDEX origins_by_person ON origins (workspace, generation, person);

CREATE TABLE addresses (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  address    TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, address, person)
);

ALTER TABLE channels ADD COLUMN origin TEXT NOT NULL DEFAULT '';
CREATE INDEX channels_imported ON channels (workspace, generation, name) WHERE import_digest <> '';

-- +goose Down
DROP INDEX channels_imported;
ALTER TABLE channels DROP COLUMN origin;
DROP TABLE addresses;
DROP TABLE origins;
DROP INDEX users_unfolded;
DROP INDEX users_by_folded;
ALTER TABLE users DROP COLUMN folded;
