-- Passwords, second factors and invitations. Times are in µs, and a row that has until is deleted after that time.
-- Tokens and recovery codes are stored as hashes. A TOTP secret must be read back to check a code.

-- +goose Up
CREATE TABLE accounts (
  workspace        TEXT   NOT NULL,
  generation       BIGINT NOT NULL,
  person           TEXT   NOT NULL,
  password         TEXT   NOT NULL,
  totp_secret      TEXT   NOT NULL,
  totp_pending     TEXT   NOT NULL,
  totp_step        BIGINT NOT NULL,
  recovery_codes   TEXT   NOT NULL,
  unverified_email TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, person)
);

-- Password reset links, and sign-ins that wait for a second factor.
CREATE TABLE auth_tokens (
  workspace   TEXT    NOT NULL,
  generation  BIGINT  NOT NULL,
  hash        TEXT    NOT NULL,
  kind        TEXT    NOT NULL,
  person      TEXT    NOT NULL,
  totp_secret TEXT    NOT NULL,
  email       TEXT    NOT NULL,
  created_by  TEXT    NOT NULL,
  by_owner    INTEGER NOT NULL,
  created     BIGINT  NOT NULL,
  until       BIGINT  NOT NULL,
  PRIMARY KEY (workspace, generation, hash)
);
CREATE INDEX auth_tokens_by_person ON auth_tokens (workspace, generation, person);
CREATE INDEX auth_tokens_by_end ON auth_tokens (until);

-- Rate limit counters. address is empty for a counter that covers all client addresses.
CREATE TABLE auth_attempts (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  subject    TEXT   NOT NULL,
  address    TEXT   NOT NULL,
  attempts   BIGINT NOT NULL,
  until      BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, subject, address)
);
CREATE INDEX auth_attempts_by_end ON auth_attempts (until);

CREATE TABLE invitations (
  workspace  TEXT    NOT NULL,
  generation BIGINT  NOT NULL,
  id         TEXT    NOT NULL,
  hash       TEXT    NOT NULL,
  email      TEXT    NOT NULL,
  role       TEXT    NOT NULL,
  channels   TEXT    NOT NULL,
  reusable   INTEGER NOT NULL,
  uses       BIGINT  NOT NULL,
  person     TEXT    NOT NULL,
  revoked    INTEGER NOT NULL,
  mail       TEXT    NOT NULL,
  created_by TEXT    NOT NULL,
  by_owner   INTEGER NOT NULL,
  created    BIGINT  NOT NULL,
  expires    BIGINT  NOT NULL,
  until      BIGINT  NOT NULL,
  PRIMARY KEY (workspace, generation, id)
);
CREATE INDEX invitations_by_hash ON invitations (workspace, generation, hash);
CREATE INDEX invitations_by_email ON invitations (workspace, generation, email, id);
CREATE INDEX invitations_by_end ON invitations (until);

-- sso is 1 for a link or session that an identity provider authenticated.
ALTER TABLE links ADD COLUMN sso INTEGER NOT NULL DEFAULT 0;
ALTER TABLE signins ADD COLUMN sso INTEGER NOT NULL DEFAULT 0;

CREATE INDEX workspaces_by_slug ON workspaces (slug);

TRACK ROWS OF accounts;
TRACK ROWS OF auth_tokens;
TRACK ROWS OF auth_attempts;
TRACK ROWS OF invitations;

-- +goose Down
IGNORE ROWS OF accounts;
IGNORE ROWS OF auth_tokens;
IGNORE ROWS OF auth_attempts;
IGNORE ROWS OF invitations;
DROP INDEX workspaces_by_slug;
ALTER TABLE signins DROP COLUMN sso;
ALTER TABLE links DROP COLUMN sso;
DROP TABLE invitations;
DROP TABLE auth_attempts;
DROP TABLE auth_tokens;
DROP TABLE accounts;
