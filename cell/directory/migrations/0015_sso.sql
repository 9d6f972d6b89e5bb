-- Single sign-on. sso_providers has at most one row per workspace, named 'oidc'. Its client secret is stored as it is,
-- because the cell must send it to the provider. join_domains is separated by spaces. sso_identities links a provider's
-- account to a user.

-- +goose Up
CREATE TABLE sso_providers (
  workspace     TEXT   NOT NULL,
  generation    BIGINT NOT NULL,
  name          TEXT   NOT NULL,
  issuer        TEXT   NOT NULL,
  client_id     TEXT   NOT NULL,
  client_secret TEXT   NOT NULL,
  label         TEXT   NOT NULL,
  join_domains  TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, name)
);

CREATE TABLE sso_identities (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  issuer     TEXT   NOT NULL,
  subject    TEXT   NOT NULL,
  person     TEXT   NOT NULL,
  PRIMARY KEY (workspace, generation, issuer, subject)
);
CREATE INDEX sso_identities_by_person ON sso_identities (workspace, generation, person);

TRACK ROWS OF sso_providers;
TRACK ROWS OF sso_identities;

-- +goose Down
IGNORE ROWS OF sso_providers;
IGNORE ROWS OF sso_identities;
DROP TABLE sso_identities;
DROP TABLE sso_providers;
