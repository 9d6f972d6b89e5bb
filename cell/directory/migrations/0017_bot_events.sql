-- Socket Mode and slash commands. Column bot is the ID of a bot's user. Times are in µs.

-- +goose Up
-- Single-use credentials for opening a socket. socket is empty until the ticket is redeemed.
CREATE TABLE bot_tickets (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  hash       TEXT   NOT NULL,
  bot        TEXT   NOT NULL,
  app        TEXT   NOT NULL,
  socket     TEXT   NOT NULL,
  expires    BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, hash)
);
CREATE INDEX bot_tickets_by_bot ON bot_tickets (workspace, generation, bot, expires);

-- The number of a bot's sockets on each edge.
CREATE TABLE bot_sockets (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  bot        TEXT   NOT NULL,
  edge       TEXT   NOT NULL,
  sockets    BIGINT NOT NULL,
  expires    BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, bot, edge)
);

-- The edge that delivers a bot's events, and how far it has got.
CREATE TABLE bot_leases (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  bot        TEXT   NOT NULL,
  edge       TEXT   NOT NULL,
  expires    BIGINT NOT NULL,
  progress   TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, bot)
);

CREATE TABLE bot_commands (
  workspace   TEXT   NOT NULL,
  generation  BIGINT NOT NULL,
  name        TEXT   NOT NULL,
  bot         TEXT   NOT NULL,
  description TEXT   NOT NULL,
  usage_hint  TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);

-- Recent runs of slash commands, without their text. hash, app and claimed are set by the claim.
CREATE TABLE command_runs (
  workspace   TEXT   NOT NULL,
  generation  BIGINT NOT NULL,
  id          TEXT   NOT NULL,
  bot         TEXT   NOT NULL,
  person      TEXT   NOT NULL,
  channel     TEXT   NOT NULL,
  thread_root TEXT   NOT NULL,
  state       TEXT   NOT NULL,
  started     BIGINT NOT NULL,
  claimed     BIGINT NOT NULL,
  hash        TEXT   NOT NULL,
  app         TEXT   NOT NULL,
  responses   TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX command_runs_by_start ON command_runs (workspace, generation, started);

TRACK ROWS OF bot_tickets;
TRACK ROWS OF bot_sockets;
TRACK ROWS OF bot_leases;
TRACK ROWS OF bot_commands;
TRACK ROWS OF command_runs;

-- +goose Down
IGNORE ROWS OF bot_tickets;
IGNORE ROWS OF bot_sockets;
IGNORE ROWS OF bot_leases;
IGNORE ROWS OF bot_commands;
IGNORE ROWS OF command_runs;
DROP TABLE command_runs;
DROP TABLE bot_commands;
DROP TABLE bot_leases;
DROP TABLE bot_sockets;
DROP TABLE bot_tickets;
