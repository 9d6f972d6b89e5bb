package chat

import "parley/internal/topology"

// TypeMessagesExpired is the type of a MessagesExpiredEvent.
const TypeMessagesExpired = "messages_expired"

// RetentionDaysMax is the longest retention period other than forever, about 100 years.
const RetentionDaysMax = 36_500

// Retention is the response to GET /api/v1/retention and GET /api/v1/channels/{channel_id}/retention.
type Retention struct {
	Days      int  `json:"days" doc:"age in days at which messages and their files are removed; 0 keeps them forever"`
	Inherited bool `json:"inherited,omitempty" doc:"true if the channel uses the workspace's period"`
}

// RetentionRequest is the body of PUT /api/v1/admin/retention and
// PUT /api/v1/admin/channels/{channel_id}/retention.
type RetentionRequest struct {
	Days   *int   `json:"days" nullable:"true" minimum:"0" maximum:"36500" doc:"0 keeps messages forever; null makes a channel use the workspace's period"`
	DryRun bool   `json:"dry_run,omitempty" doc:"count what the period would remove now, and change nothing"`
	After  string `json:"after,omitempty" doc:"continues a dry run from the previous response's next"`
}

// RetentionResult is the response to a RetentionRequest. Only a dry run has counts.
type RetentionResult struct {
	Retention
	Channels  int    `json:"channels,omitempty" doc:"number of channels that would lose messages"`
	Messages  int64  `json:"messages,omitempty" doc:"number of messages and replies"`
	AtLeast   bool   `json:"at_least,omitempty" doc:"true if a channel had too many messages to count, so that messages is a lower bound"`
	Files     int64  `json:"files,omitempty"`
	FileBytes int64  `json:"file_bytes,omitempty"`
	Next      string `json:"next,omitempty" doc:"set if channels remain; repeat the dry run with it as after, and add up the counts"`
}

// MessagesExpiredEvent reports that the retention period has removed a channel's oldest messages.
// Clients discard the messages that they have stored for the channel and load its history again.
type MessagesExpiredEvent struct {
	Type      string             `json:"type"`
	ChannelID topology.ChannelID `json:"channel_id"`
	Rev       topology.Rev       `json:"rev"`
	BeforeTS  Timestamp          `json:"before_ts" format:"date-time" doc:"messages and replies older than this were removed"`
}
