-- Uploaded files. A file's content is a sequence of immutable blobs, one per row of file_chunks. Times are in µs.
--
-- files.due is when the sweeper must next check the file, or 0 for never. A move does not copy file_chunks.stored, so it
-- is 0 in the target cell until the blob has been copied too. file_usage has one row, the sum of files.size.

-- +goose Up
CREATE TABLE files (
  workspace   TEXT    NOT NULL,
  generation  BIGINT  NOT NULL,
  id          TEXT    NOT NULL,
  state       TEXT    NOT NULL,
  owner       TEXT    NOT NULL,
  ts          BIGINT  NOT NULL,
  name        TEXT    NOT NULL,
  media_type  TEXT    NOT NULL,
  size        BIGINT  NOT NULL,
  size_known  INTEGER NOT NULL,
  received    BIGINT  NOT NULL,
  chunks      BIGINT  NOT NULL,
  width       BIGINT  NOT NULL,
  height      BIGINT  NOT NULL,
  thumbnail   TEXT    NOT NULL,
  channel     TEXT    NOT NULL,
  post_key    TEXT    NOT NULL,
  after_rev   BIGINT  NOT NULL,
  message     TEXT    NOT NULL,
  thread_root TEXT    NOT NULL,
  due         BIGINT  NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX files_by_channel ON files (workspace, generation, channel, state, ts, id);
CREATE INDEX files_by_due ON files (due, id) WHERE due > 0;

CREATE TABLE file_chunks (
  workspace  TEXT    NOT NULL,
  generation BIGINT  NOT NULL,
  file       TEXT    NOT NULL,
  start      BIGINT  NOT NULL,
  size       BIGINT  NOT NULL,
  blob_name  TEXT    NOT NULL,
  crc        BIGINT  NOT NULL,
  stored     INTEGER NOT NULL DEFAULT 0,
  PRIMARY KEY (workspace, generation, file, start)
);
CREATE INDEX file_chunks_missing ON file_chunks (workspace, generation, stored, file, start) WHERE stored = 0;

CREATE TABLE file_usage (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  name       TEXT   NOT NULL,
  bytes      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);

ALTER TABLE users ADD COLUMN avatar TEXT NOT NULL DEFAULT '';

-- Notifications look up a user's email address.
CREATE INDEX addresses_by_person ON addresses (workspace, generation, person, address);

TRACK ROWS OF files;
TRACK ROWS OF file_chunks;
TRACK ROWS OF file_usage;

-- +goose Down
IGNORE ROWS OF files;
IGNORE ROWS OF file_chunks;
IGNORE ROWS OF file_usage;
DROP INDEX addresses_by_person;
ALTER TABLE users DROP COLUMN avatar;
DROP TABLE file_usage;
DROP TABLE file_chunks;
DROP TABLE files;
