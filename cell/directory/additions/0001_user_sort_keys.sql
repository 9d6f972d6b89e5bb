-- user_sort_keys orders users by the names that clients show. Each cell derives it, so no copy includes it. SQL cannot
-- compute sort_key and search_text. Triggers therefore give each user a row and empty both when their sources change,
-- whichever release writes the user. The indexes are partial so that no plan uses them in place of the primary key.

-- +goose Up
CREATE TABLE user_sort_keys (
  workspace   TEXT    NOT NULL,
  generation  BIGINT  NOT NULL,
  person      TEXT    NOT NULL,
  deactivated INTEGER NOT NULL,
  sort_key    TEXT    NOT NULL DEFAULT '',
  search_text TEXT    NOT NULL DEFAULT '',
  PRIMARY KEY (workspace, generation, person)
) WITHOUT ROWID;
CREATE INDEX user_sort_keys_in_order ON user_sort_keys (workspace, generation, sort_key) WHERE sort_key <> '';
CREATE INDEX user_sort_keys_missing ON user_sort_keys (workspace, generation, sort_key, person) WHERE sort_key = '';
TRACK NAMES OF users;
INSERT INTO user_sort_keys (workspace, generation, person, deactivated) SELECT workspace, generation, id, inactive FROM users;
