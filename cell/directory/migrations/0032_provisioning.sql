-- Links from users and user groups to their entries in an external directory, with the values that the source last sent.
-- folded and address are name and email as lookups compare them. deactivated is 1 if the source deactivated the account, and
-- deleted is 1 if it no longer has the entry. Times are in µs.

-- +goose Up
CREATE TABLE provisioned_users (
  workspace    TEXT   NOT NULL,
  generation   BIGINT NOT NULL,
  person       TEXT   NOT NULL,
  source       TEXT   NOT NULL,
  external_id  TEXT   NOT NULL,
  name         TEXT   NOT NULL,
  folded       TEXT   NOT NULL,
  email        TEXT   NOT NULL,
  address      TEXT   NOT NULL,
  display_name TEXT   NOT NULL,
  title        TEXT   NOT NULL,
  attributes   TEXT   NOT NULL,
  deactivated  BIGINT NOT NULL,
  deleted      BIGINT NOT NULL,
  created      BIGINT NOT NULL,
  modified     BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, person, source)
);
CREATE INDEX provisioned_users_by_external_id ON provisioned_users (external_id, workspace, generation, source, person);
CREATE INDEX provisioned_users_by_name ON provisioned_users (folded, workspace, generation, source, person);
CREATE INDEX provisioned_users_by_address ON provisioned_users (address, workspace, generation, source, person);

CREATE TABLE provisioned_groups (
  workspace   TEXT   NOT NULL,
  generation  BIGINT NOT NULL,
  user_group  TEXT   NOT NULL,
  source      TEXT   NOT NULL,
  external_id TEXT   NOT NULL,
  name        TEXT   NOT NULL,
  folded      TEXT   NOT NULL,
  attributes  TEXT   NOT NULL,
  created     BIGINT NOT NULL,
  modified    BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, user_group)
);

TRACK ROWS OF provisioned_users;
TRACK ROWS OF provisioned_groups;

-- +goose Down
IGNORE ROWS OF provisioned_users;
IGNORE ROWS OF provisioned_groups;
DROP TABLE provisioned_groups;
DROP TABLE provisioned_users;
