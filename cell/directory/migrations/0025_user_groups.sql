-- User groups. handle is folded, and members counts the group's rows in user_group_members. joined is in Unix ms.

-- +goose Up
CREATE TABLE user_groups (
  workspace   TEXT   NOT NULL,
  generation  BIGINT NOT NULL,
  id          TEXT   NOT NULL,
  handle      TEXT   NOT NULL,
  name        TEXT   NOT NULL,
  description TEXT   NOT NULL,
  slack_id    TEXT   NOT NULL,
  members     BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, id),
  UNIQUE (workspace, generation, handle)
);

CREATE TABLE user_group_members (
  workspace  TEXT   NOT NULL,
  generation BIGINT NOT NULL,
  user_group TEXT   NOT NULL,
  member     TEXT   NOT NULL,
  joined     BIGINT NOT NULL,
  PRIMARY KEY (workspace, generation, user_group, member)
);
CREATE INDEX user_group_members_by_member ON user_group_members (workspace, generation, member, user_group, joined);

TRACK ROWS OF user_groups;
TRACK ROWS OF user_group_members;

-- +goose Down
IGNORE ROWS OF user_groups;
IGNORE ROWS OF user_group_members;
DROP TABLE user_group_members;
DROP TABLE user_groups;
