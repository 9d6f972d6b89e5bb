-- Profiles and presence settings. status_expires and snooze_until are in µs, dnd_days has one bit per weekday, and
-- dnd_start and dnd_end are minutes after local midnight.
--
-- user_prefixes is the index for user search: one row per prefix of each word in a user's name and display name. Each
-- cell derives it, so a move does not copy it. A user is indexed once indexed_generation equals generation. SQL cannot
-- split names into words, so users from earlier versions are indexed when the directory is opened.

-- +goose Up
ALTER TABLE users ADD COLUMN profile_version BIGINT NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN title TEXT NOT NULL DEFAULT '';
ALTER TABLE users ADD COLUMN time_zone TEXT NOT NULL DEFAULT '';
ALTER TABLE users ADD COLUMN status_text TEXT NOT NULL DEFAULT '';
ALTER TABLE users ADD COLUMN status_emoji TEXT NOT NULL DEFAULT '';
ALTER TABLE users ADD COLUMN status_expires BIGINT NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN away INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN snooze_until BIGINT NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN dnd_days INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN dnd_start INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN dnd_end INTEGER NOT NULL DEFAULT 0;
ALTER TABLE users ADD COLUMN indexed_generation BIGINT NOT NULL DEFAULT 0;
CREATE INDEX users_unindexed ON users (workspace, generation, indexed_generation, name) WHERE indexed_generation <> generation;

CREATE TABLE user_prefixes (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  prefix     TEXT   NOT NULL,
  name       TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, prefix, name)
) WITHOUT ROWID;

-- +goose Down
DROP TABLE user_prefixes;
DROP INDEX users_unindexed;
ALTER TABLE users DROP COLUMN indexed_generation;
ALTER TABLE users DROP COLUMN dnd_end;
ALTER TABLE users DROP COLUMN dnd_start;
ALTER TABLE users DROP COLUMN dnd_days;
ALTER TABLE users DROP COLUMN snooze_until;
ALTER TABLE users DROP COLUMN away;
ALTER TABLE users DROP COLUMN status_expires;
ALTER TABLE users DROP COLUMN status_emoji;
ALTER TABLE users DROP COLUMN status_text;
ALTER TABLE users DROP COLUMN time_zone;
ALTER TABLE users DROP COLUMN title;
ALTER TABLE users DROP COLUMN profile_version;
