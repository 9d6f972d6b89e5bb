package chat

import "time"

// Limits of the chat API. docs/api/protocol.md lists them for users.
const (
	// TextRunesMax is the maximum message length in characters, the same as in Slack.
	TextRunesMax = 40_000
	// BodyBytesMax is the maximum size of a request body. It fits 40,000 four-byte characters
	// escaped in JSON as \uXXXX\uXXXX (12 bytes each).
	BodyBytesMax = 512 << 10
	// ImportBodyBytesMax is the maximum size of an import batch.
	ImportBodyBytesMax = 8 << 20
	// SocketFrameBytesMax is the maximum size of a decoded WebSocket frame from a client.
	SocketFrameBytesMax = BodyBytesMax
	// ClientMsgIDBytesMax is the maximum length of client_msg_id and Idempotency-Key.
	ClientMsgIDBytesMax = 128
	// NameRunesMax is the maximum length of a channel or user name.
	NameRunesMax = 80
	// TopicRunesMax is the maximum length of a channel topic, the same as in Slack.
	TopicRunesMax = 250
	// PageMax is the maximum page size for history, members and channels.
	PageMax = 200
	// PageBytesMax is the maximum size of the items in a list response, as JSON. Only a page with a single
	// item can be larger.
	PageBytesMax = 1 << 20
	// UserIDsMax is the maximum number of users that one request can look up by ID.
	UserIDsMax = 200
	// SearchPageMax is the maximum page size for search results.
	SearchPageMax = 100
	// HighlightsMax is the maximum number of highlights per message.
	HighlightsMax = 100
	// CursorsMax is the maximum number of channels in one resume frame.
	CursorsMax = 10_000
	// UserChannelsMax is the maximum number of channels that a user can be a member of, without direct
	// conversations.
	UserChannelsMax = 14_000
	// BulkMax is the maximum number of users or members in one bulk request.
	BulkMax = 1_000
	// ImportBatchMax is the maximum number of messages in one import request.
	ImportBatchMax = 2_000
	// ResumeWait is how long the edge waits for a resume frame that the client has announced. After a failover, a saturated
	// edge takes seconds to send the hello and to read the reply.
	ResumeWait = 20 * time.Second
	// TypingTTL is how long a typing event stays valid. There is no typing_stop event.
	TypingTTL = 5 * time.Second
)
