-- A user's phone number and pronouns. A channel's bookmarks are a setting; bookmarks_version changes with them, and is 0
-- while the channel has none.

-- +goose Up
ALTER TABLE users ADD COLUMN phone TEXT NOT NULL DEFAULT '';
ALTER TABLE users ADD COLUMN pronouns TEXT NOT NULL DEFAULT '';
ALTER TABLE channels ADD COLUMN bookmarks_version BIGINT NOT NULL DEFAULT 0;

-- +goose Down
ALTER TABLE channels DROP COLUMN bookmarks_version;
ALTER TABLE users DROP COLUMN pronouns;
ALTER TABLE users DROP COLUMN phone;
