-- The state of interactions with apps. Column bot is the ID of an app's bot user. A row is deleted after until (µs).

-- +goose Up
-- A run can now also be an interaction. details is JSON, or empty.
ALTER TABLE command_runs ADD COLUMN details TEXT NOT NULL DEFAULT '';

-- Open modals and Home tabs. depth is a modal's position in its stack, from 1, and 0 for a Home tab. content and metadata are JSON.
-- revision is the hash that Slack gives a view.
CREATE TABLE app_views (
  workspace   TEXT   NOT NULL,
  generation  BIGINT NOT NULL,
  id          TEXT   NOT NULL,
  bot         TEXT   NOT NULL,
  person      TEXT   NOT NULL,
  depth       BIGINT NOT NULL,
  external_id TEXT   NOT NULL,
  revision    TEXT   NOT NULL,
  content     TEXT   NOT NULL,
  metadata    TEXT   NOT NULL,
  until       BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX app_views_by_person ON app_views (workspace, generation, person, depth);
CREATE INDEX app_views_by_external_id ON app_views (workspace, generation, bot, external_id);
CREATE INDEX app_views_by_until ON app_views (workspace, generation, until);

-- The version of a user's modals, and the browser tab that shows them.
CREATE TABLE modal_stacks (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  person     TEXT   NOT NULL,
  version    BIGINT NOT NULL,
  client_id  TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, person)
);
CREATE INDEX modal_stacks_by_until ON modal_stacks (workspace, generation, until);

-- The ephemeral messages that have controls. run is the run that the message responds to, if any, and content is JSON.
CREATE TABLE ephemeral_messages (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  person     TEXT   NOT NULL,
  id         TEXT   NOT NULL,
  bot        TEXT   NOT NULL,
  channel    TEXT   NOT NULL,
  run        TEXT   NOT NULL,
  content    TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, person, id)
);
CREATE INDEX ephemeral_messages_by_until ON ephemeral_messages (workspace, generation, until);

-- Space-separated digests of the options that an app's external menus have offered to a user, oldest first.
CREATE TABLE offered_options (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  bot        TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  digests    TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, bot, person)
);
CREATE INDEX offered_options_by_until ON offered_options (workspace, generation, until);

TRACK ROWS OF app_views;
TRACK ROWS OF modal_stacks;
TRACK ROWS OF ephemeral_messages;
TRACK ROWS OF offered_options;

-- +goose Down
IGNORE ROWS OF app_views;
IGNORE ROWS OF modal_stacks;
IGNORE ROWS OF ephemeral_messages;
IGNORE ROWS OF offered_options;
DROP TABLE offered_options;
DROP TABLE ephemeral_messages;
DROP TABLE modal_stacks;
DROP TABLE app_views;
ALTER TABLE command_runs DROP COLUMN details;
