-- Signing a user out revokes the invitations that the user has created.

-- +goose Up
CREATE INDEX invitations_by_creator ON invitations (created_by, workspace, generation);
