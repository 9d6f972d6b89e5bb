-- Columns for moving a workspace between cells. Generation 0 marks a row with no stored data.
--   move:    the number of the latest move known to this cell
--   owner:   the owning cell, if it is not this one
--   reader:  the cell that may copy the workspace
--   reading: the move for which reader has access
--   copier:  a fencing token, so that only the latest claimant can write to a copy
--   writes:  a write counter, which tells the target cell whether anything changed since its last copy

-- +goose Up
ALTER TABLE workspaces ADD COLUMN move BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN owner TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN reader TEXT NOT NULL DEFAULT '';
ALTER TABLE workspaces ADD COLUMN reading BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN copier BIGINT NOT NULL DEFAULT 0;
ALTER TABLE workspaces ADD COLUMN writes BIGINT NOT NULL DEFAULT 0;

-- +goose Down
ALTER TABLE workspaces DROP COLUMN writes;
ALTER TABLE workspaces DROP COLUMN copier;
ALTER TABLE workspaces DROP COLUMN reading;
ALTER TABLE workspaces DROP COLUMN reader;
ALTER TABLE workspaces DROP COLUMN owner;
ALTER TABLE workspaces DROP COLUMN move;
