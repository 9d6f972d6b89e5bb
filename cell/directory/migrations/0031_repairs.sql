-- Replacing a standby, and reusing a former primary's copy.
--   replacement_*: the standby that takes over from a ready one
--   rewind_epoch:  the epoch at which this copy was the primary, while it may have changes that no standby confirmed

-- +goose Up
ALTER TABLE workspaces ADD COLUMN replacement_id BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN replacement_cell TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN replacement_generation BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN replacement_status TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN rewind_epoch BIGINT NOT NULL DEFAULT 0;

-- +goose Down
ALTER TABLE workspaces DROP COLUMN rewind_epoch;
ALTER TABLE workspaces DROP COLUMN replacement_status;
ALTER TABLE workspaces DROP COLUMN replacement_generation;
ALTER TABLE workspaces DROP COLUMN replacement_cell;
ALTER TABLE workspaces DROP COLUMN replacement_id;
