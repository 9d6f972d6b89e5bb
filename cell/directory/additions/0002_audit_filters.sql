-- The filtered column comes first, so that Postgres cannot take one of these for an index of the whole workspace.

-- +goose Up
CREATE INDEX audit_log_by_actor ON audit_log (actor, workspace, generation, id);
CREATE INDEX audit_log_by_action ON audit_log (action, workspace, generation, id);
CREATE INDEX audit_log_by_target ON audit_log (target, workspace, generation, id);
