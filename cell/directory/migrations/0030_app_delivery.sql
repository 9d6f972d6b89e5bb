-- The delivery of events to apps. Times are in µs.

-- +goose Up
-- One row per app. http is 1 if the app has request URLs instead of sockets. kinds lists the kinds of app_events that it subscribes to,
-- with a space before and after each, and it gets those after the seq in since.
CREATE TABLE app_deliveries (
  workspace    TEXT    NOT NULL,
  generation   BIGINT  NOT NULL,
  bot          TEXT    NOT NULL,
  http         INTEGER NOT NULL,
  kinds        TEXT    NOT NULL,
  since        BIGINT  NOT NULL,
  events_url   TEXT    NOT NULL,
  verified     INTEGER NOT NULL,
  last_error   TEXT    NOT NULL,
  failed       BIGINT  NOT NULL,
  PRIMARY KEY (workspace, generation, bot)
);

-- Recent changes to channels and users, recorded only while an app subscribes to their kind. seq is the time of the change, raised
-- where necessary so that it follows commit order. person is the user who changed the channel, or who was changed.
CREATE TABLE app_events (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  seq        BIGINT NOT NULL,
  kind       TEXT   NOT NULL,
  channel    TEXT   NOT NULL,
  name       TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, seq)
);
CREATE INDEX app_events_by_until ON app_events (workspace, generation, until);

TRACK ROWS OF app_deliveries;
TRACK ROWS OF app_events;

-- +goose Down
IGNORE ROWS OF app_deliveries;
IGNORE ROWS OF app_events;
DROP TABLE app_events;
DROP TABLE app_deliveries;
