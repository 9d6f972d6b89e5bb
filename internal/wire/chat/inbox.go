package chat

import "parley/internal/topology"

// Types of the events that carry per-user state.
const (
	TypeInbox       = "inbox"
	TypeThreadState = "thread_state"
)

// Limits on per-user state.
const (
	SavedMax           = 1000
	MutedMax           = 2000
	PreferencesMax     = 100  // names, including those that were removed
	PreferenceNameMax  = 64   // bytes
	PreferenceValueMax = 2048 // bytes of JSON
	InboxThreadsMax    = 500
)

// ThreadState is a user's subscription to a thread and their unread counts in it.
type ThreadState struct {
	ChannelID    topology.ChannelID `json:"channel_id"`
	ThreadRoot   topology.MessageID `json:"thread_root"`
	Following    bool               `json:"following"`
	LastReadSeq  topology.Seq       `json:"last_read_seq" doc:"replies up to this seq are read"`
	UnreadCount  uint64             `json:"unread_count" doc:"number of unread replies; in a thread that the user does not follow, only mentions count"`
	MentionCount uint64             `json:"mention_count" doc:"number of unread replies that mention the user or the whole channel"`
}

// ThreadStateEvent replaces the state of one thread.
type ThreadStateEvent struct {
	Type string `json:"type"`
	ThreadState
}

// Thread is an entry in a user's list of threads.
type Thread struct {
	ThreadState
	Root          Message   `json:"root"`
	LatestReplies []Message `json:"latest_replies" doc:"the last three replies, oldest first, without deleted ones"`
}

// ThreadPage is the response to GET /api/v1/threads.
type ThreadPage struct {
	Threads []Thread `json:"threads"`
	Next    string   `json:"next,omitempty"`
	HasMore bool     `json:"has_more"`
}

// Mention is a message or reply that mentions the user or one of their channels.
type Mention struct {
	Message Message `json:"message"`
	Unread  bool    `json:"unread"`
}

// MentionPage is the response to GET /api/v1/mentions.
type MentionPage struct {
	Mentions []Mention `json:"mentions"`
	Next     string    `json:"next,omitempty"`
	HasMore  bool      `json:"has_more"`
}

// SavedPage is the response to GET /api/v1/saved.
type SavedPage struct {
	Messages []Message `json:"messages"`
	Next     string    `json:"next,omitempty"`
	HasMore  bool      `json:"has_more"`
}

// Preferences is the request and response body of /api/v1/preferences.
type Preferences struct {
	Preferences map[string]any `json:"preferences" doc:"JSON values under names that clients choose; in a request, null removes a preference"`
}

// Inbox is the per-user state that a client needs in addition to the read states of its channels.
type Inbox struct {
	UnreadThreads   []ThreadState        `json:"unread_threads" doc:"up to 500 threads with unread replies, most recently active first"`
	MutedChannelIDs []topology.ChannelID `json:"muted_channel_ids"`
	SavedMessageIDs []topology.MessageID `json:"saved_message_ids" doc:"most recently saved first"`
	Preferences     map[string]any       `json:"preferences"`
	Sections        []Section            `json:"sections,omitempty" doc:"the sidebar's sections, as in GET /api/v1/sidebar; absent if they are the default ones"`
}

// InboxEvent replaces a client's Inbox.
type InboxEvent struct {
	Type string `json:"type"`
	Inbox
}
