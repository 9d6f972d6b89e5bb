-- The rich content of a bot's scheduled message as JSON, or empty.

-- +goose Up
ALTER TABLE scheduled_items ADD COLUMN rich TEXT NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE scheduled_items DROP COLUMN rich;
