-- Direct conversations and channel settings.
--   channels.participants: the sorted, space-separated members of a direct conversation; empty for other channels
--   channels.normalized:   the name in Unicode NFC; filled in before the workspace next creates or renames a channel
--   channels.entry:        the cell's change counter at the last update, for cache invalidation
--   members.closing:       a close has begun, and the next post cancels it
--   members.opened_at:     when the user's conversation was last opened (µs); strictly increasing, 0 if never
--   outbox.blocks:         posts to the channel wait until the entry is in its log

-- +goose Up
ALTER TABLE channels ADD COLUMN participants TEXT NOT NULL DEFAULT '';
ALTER TABLE channels ADD COLUMN normalized TEXT NOT NULL DEFAULT '';
ALTER TABLE channels ADD COLUMN archived INTEGER NOT NULL DEFAULT 0;
ALTER TABLE channels ADD COLUMN is_default INTEGER NOT NULL DEFAULT 0;
ALTER TABLE channels ADD COLUMN announcement INTEGER NOT NULL DEFAULT 0;
ALTER TABLE channels ADD COLUMN posters TEXT NOT NULL DEFAULT '';
ALTER TABLE channels ADD COLUMN entry BIGINT NOT NULL DEFAULT 0;
CREATE INDEX channels_by_entry ON channels (entry) WHERE entry > 0;
CREATE INDEX channels_by_normalized ON channels (workspace, generation, normalized);
CREATE INDEX channels_listed ON channels (workspace, generation, participants, name) WHERE participants = '';
CREATE INDEX channels_default ON channels (workspace, generation, is_default, id) WHERE is_default = 1;

ALTER TABLE members ADD COLUMN direct INTEGER NOT NULL DEFAULT 0;
ALTER TABLE members ADD COLUMN closing INTEGER NOT NULL DEFAULT 0;
ALTER TABLE members ADD COLUMN closed INTEGER NOT NULL DEFAULT 0;
ALTER TABLE members ADD COLUMN closed_seq BIGINT NOT NULL DEFAULT 0;
ALTER TABLE members ADD COLUMN closed_rev BIGINT NOT NULL DEFAULT 0;
ALTER TABLE members ADD COLUMN opened_at BIGINT NOT NULL DEFAULT 0;
DROP INDEX members_by_user;
CREATE INDEX members_by_user ON members (workspace, generation, member, closed, channel);

ALTER TABLE user_changes ADD COLUMN direct INTEGER NOT NULL DEFAULT 0;
ALTER TABLE user_changes ADD COLUMN open_rev BIGINT NOT NULL DEFAULT 0;
ALTER TABLE user_changes ADD COLUMN closed_rev BIGINT NOT NULL DEFAULT 0;

ALTER TABLE outbox ADD COLUMN settings TEXT NOT NULL DEFAULT '';
ALTER TABLE outbox ADD COLUMN blocks INTEGER NOT NULL DEFAULT 0;

-- +goose Down
DROP INDEX members_by_user;
CREATE INDEX members_by_user ON members (workspace, generation, member, channel);
DROP INDEX channels_default;
DROP INDEX channels_listed;
DROP INDEX channels_by_normalized;
DROP INDEX channels_by_entry;
ALTER TABLE outbox DROP COLUMN blocks;
ALTER TABLE outbox DROP COLUMN settings;
ALTER TABLE user_changes DROP COLUMN closed_rev;
ALTER TABLE user_changes DROP COLUMN open_rev;
ALTER TABLE user_changes DROP COLUMN direct;
ALTER TABLE members DROP COLUMN opened_at;
ALTER TABLE members DROP COLUMN closed_rev;
ALTER TABLE members DROP COLUMN closed_seq;
ALTER TABLE members DROP COLUMN closed;
ALTER TABLE members DROP COLUMN closing;
ALTER TABLE members DROP COLUMN direct;
ALTER TABLE channels DROP COLUMN entry;
ALTER TABLE channels DROP COLUMN posters;
ALTER TABLE channels DROP COLUMN announcement;
ALTER TABLE channels DROP COLUMN is_default;
ALTER TABLE channels DROP COLUMN archived;
ALTER TABLE channels DROP COLUMN normalized;
ALTER TABLE channels DROP COLUMN participants;
