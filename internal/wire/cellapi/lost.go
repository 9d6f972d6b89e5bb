package cellapi

import (
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// PathLost returns the path at which the control plane compares a retained copy with the primary and
// reads the difference. Every operation takes a POST of a LostRequest and returns a LostResponse.
func PathLost(id topology.WorkspaceID, operation string) string {
	return PathWorkspaces + "/" + string(id) + "/lost/" + operation
}

// The operations at PathLost. LostHeads, LostChanges and LostAudit need a retained copy.
const (
	LostStamps  = "stamps"  // Ranges to Stamps
	LostDeleted = "deleted" // Channel and Messages to Deleted, and Posts to Retries
	LostHeads   = "heads"   // Channel, the last of the previous page, to Heads; empty at the end
	LostChanges = "changes" // one of Ranges to Changes and Next
	LostAudit   = "audit"   // Since and Before to Changes and Before, newest first; empty at the end
	LostRewound = "rewound" // Before, a count of changes to skip, to the Changes that rewinds have removed; empty at the end
)

// LostPage limits the channels, stamps or changes in a request or response at PathLost.
const LostPage = 256

// LostRequest is a request to PathLost.
type LostRequest struct {
	Generation topology.Generation  `json:"generation"` // of the data that the caller expects in the cell
	Ranges     []CopyRange          `json:"ranges,omitempty"`
	Channel    topology.ChannelID   `json:"channel,omitempty"`
	Messages   []topology.MessageID `json:"messages,omitempty"`
	Posts      []PostKey            `json:"posts,omitempty"`
	Since      int64                `json:"since,omitempty"` // µs
	Before     int64                `json:"before,omitempty"`
}

// PostKey identifies a post across its retries.
type PostKey struct {
	Channel     topology.ChannelID `json:"channel"`
	Author      topology.UserID    `json:"author"`
	ClientMsgID string             `json:"client_msg_id"`
}

// LostResponse is a response from PathLost.
type LostResponse struct {
	Heads   []CopyHead           `json:"heads,omitempty"`
	Stamps  []ChannelStamps      `json:"stamps,omitempty"` // one per range
	Deleted []topology.MessageID `json:"deleted,omitempty"`
	Retries []topology.MessageID `json:"retries,omitempty"` // one per post; "" if the cell does not have it
	Changes []LostChange         `json:"changes,omitempty"`
	Next    topology.Rev         `json:"next,omitempty"` // the last rev that Changes covers
	Before  int64                `json:"before,omitempty"`
}

// ChannelStamps holds the times of a range of changes. Two copies that have the same time at a rev
// have the same changes up to that rev.
type ChannelStamps struct {
	Missing bool         `json:"missing,omitempty"` // the cell does not have the channel
	Head    topology.Rev `json:"head,omitempty"`
	// TS has the time (µs) of each rev of the range, up to the head. It is 0 for a change that the log
	// no longer retains.
	TS []int64 `json:"ts,omitempty"`
}

// LostChange is one line of the output of `parley workspace export-lost`. It names users and
// channels, because the primary may not know their IDs.
type LostChange struct {
	Type string         `json:"type"`
	TS   chat.Timestamp `json:"ts"`
	Cell string         `json:"cell,omitempty"` // that has the change

	ChannelID      topology.ChannelID `json:"channel_id,omitempty"`
	Channel        string             `json:"channel,omitempty"` // empty for a direct conversation
	Private        bool               `json:"private,omitempty"`
	Participants   []string           `json:"participants,omitempty"`    // of a direct conversation
	ChannelMissing bool               `json:"channel_missing,omitempty"` // the primary does not have the channel

	AuthorID   topology.UserID    `json:"author_id,omitempty"`
	Author     string             `json:"author,omitempty"`
	MessageID  topology.MessageID `json:"message_id,omitempty"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty"`
	Text       string             `json:"text,omitempty"`
	Files      []string           `json:"files,omitempty"`
	Deleted    bool               `json:"deleted,omitempty"` // the message has been deleted, so Text and Files are omitted
	Emoji      string             `json:"emoji,omitempty"`
	Users      []string           `json:"users,omitempty"` // who joined or left

	ClientMsgID string             `json:"client_msg_id,omitempty"` // of a post
	RetriedAs   topology.MessageID `json:"retried_as,omitempty"`    // the primary's message from a retry of this post

	Action string `json:"action,omitempty"` // of an audit entry, whose detail is in Text
	Target string `json:"target,omitempty"`
}

// LostTypeAudit is the LostChange.Type of an entry of the workspace's audit log. The other types are
// named after the client events.
const LostTypeAudit = "audit"
