-- Gateways poll for the users whose status or profile has ever changed.

-- +goose Up
CREATE INDEX users_changed ON users (workspace, generation, entry) WHERE entry > 0;
