-- An address is confirmed once its user has proved it. Existing addresses stay in use, and so do those that an earlier
-- release copies to this cell. The exception is an imported account that nobody has signed in to.

-- +goose Up
ALTER TABLE addresses ADD COLUMN confirmed INTEGER NOT NULL DEFAULT 1;
UPDATE addresses SET confirmed = 0
WHERE EXISTS (SELECT 1 FROM origins o WHERE o.workspace = addresses.workspace AND o.generation = addresses.generation AND o.person = addresses.person)
  AND NOT EXISTS (SELECT 1 FROM accounts o WHERE o.workspace = addresses.workspace AND o.generation = addresses.generation AND o.person = addresses.person AND o.password <> '')
  AND NOT EXISTS (SELECT 1 FROM sso_identities o WHERE o.workspace = addresses.workspace AND o.generation = addresses.generation AND o.person = addresses.person)
  AND NOT EXISTS (SELECT 1 FROM signins o WHERE o.workspace = addresses.workspace AND o.generation = addresses.generation AND o.person = addresses.person);

ALTER TABLE sso_providers ADD COLUMN trust_addresses INTEGER NOT NULL DEFAULT 0;

-- +goose Down
ALTER TABLE sso_providers DROP COLUMN trust_addresses;
ALTER TABLE addresses DROP COLUMN confirmed;
