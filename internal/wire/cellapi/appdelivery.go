package cellapi

import (
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Endpoints for the delivery of events to apps. All of them are idempotent.
const (
	// PathUnclaimedApps lists HTTP apps whose lease no edge has, as an array of UnclaimedApp. An edge calls it
	// with GET and without a workspace. The parameter for_ms omits the leases that ended more recently.
	PathUnclaimedApps = "/internal/v1/bot_events/unclaimed"
	// PathAppClaim takes an AppClaim and returns an AppGrant. It is called like PathSocketSync.
	PathAppClaim = "/internal/v1/bot_events/claim_app"
	// PathCommandFail takes the CommandSecret of a run whose request to the app has failed. It is called like PathSocketSync.
	PathCommandFail = "/internal/v1/bot_events/fail"
	// PathWorkspaceEvents takes a WorkspaceEventsRequest and returns WorkspaceEvents. It is called like PathSocketSync.
	PathWorkspaceEvents = "/internal/v1/bot_events/workspace"
)

// UsesHTTP reports whether an app receives requests at its URLs instead of opening sockets. It returns false for nil.
func UsesHTTP(s *chat.AppSettings) bool {
	return s != nil && !s.SocketMode &&
		(s.EventsURL != "" || s.InteractionsURL != "" || s.OptionsURL != "" || slices.ContainsFunc(s.Commands, func(c chat.AppCommand) bool { return c.URL != "" }))
}

// UnclaimedApp is an HTTP app that needs an edge.
type UnclaimedApp struct {
	Workspace topology.WorkspaceID `json:"workspace"`
	User      topology.UserID      `json:"user"`
}

// AppClaim acquires the lease of an HTTP app. The edge then renews it with SocketSync.
type AppClaim struct {
	User topology.UserID `json:"user"`
	Edge topology.EdgeID `json:"edge"`
}

// AppGrant is the response to an AppClaim. It is empty if another edge has the lease.
type AppGrant struct {
	Held          bool              `json:"held"`
	Bot           BotIdentity       `json:"bot"`
	SigningSecret string            `json:"signing_secret,omitempty"`
	Status        chat.AppDelivery  `json:"status"`
	Timeline      topology.Timeline `json:"timeline,omitempty"` // of the cursors from which the app can start
}

// WorkspaceEventKind is a kind of change that concerns apps which are not in a channel's session. The
// values are Slack's names for the events of public channels and users.
type WorkspaceEventKind string

// The kinds of WorkspaceEvent.
const (
	ChannelCreated    WorkspaceEventKind = "channel_created"
	ChannelRenamed    WorkspaceEventKind = "channel_rename"
	ChannelArchived   WorkspaceEventKind = "channel_archive"
	ChannelUnarchived WorkspaceEventKind = "channel_unarchive"
	UserJoined        WorkspaceEventKind = "team_join"
	UserChanged       WorkspaceEventKind = "user_change"
)

// PrivateName returns Slack's name for the event in a private channel, or "" if there is none.
func (k WorkspaceEventKind) PrivateName() string {
	return map[WorkspaceEventKind]string{ChannelRenamed: "group_rename", ChannelArchived: "group_archive", ChannelUnarchived: "group_unarchive"}[k]
}

// WorkspaceEventKinds returns the kinds that an app subscribes to under either name. It returns none for nil.
func WorkspaceEventKinds(s *chat.AppSettings) []WorkspaceEventKind {
	if s == nil {
		return nil
	}
	all := []WorkspaceEventKind{ChannelCreated, ChannelRenamed, ChannelArchived, ChannelUnarchived, UserJoined, UserChanged}
	return slices.DeleteFunc(all, func(k WorkspaceEventKind) bool {
		return !slices.Contains(s.Events, string(k)) && !slices.Contains(s.Events, k.PrivateName())
	})
}

// WorkspaceEvent is a change to a channel or a user.
type WorkspaceEvent struct {
	Seq     chat.Timestamp     `json:"seq"` // the time of the change; unique, and in commit order
	Kind    WorkspaceEventKind `json:"kind"`
	User    topology.UserID    `json:"user,omitempty"` // who changed the channel, or who was changed
	Channel topology.ChannelID `json:"channel,omitempty"`
	Name    string             `json:"name,omitempty"` // the channel's name after the change
	Created chat.Timestamp     `json:"created,omitempty"`
	Private bool               `json:"private,omitempty"` // the channel is private now
}

// WorkspaceEventsRequest asks for the events that follow a cursor.
type WorkspaceEventsRequest struct {
	User   topology.UserID `json:"user"`
	Issued chat.Timestamp  `json:"issued"` // from the BotIdentity
	After  chat.Timestamp  `json:"after"`
}

// WorkspaceEvents is a page of the events that an app may see, oldest first.
type WorkspaceEvents struct {
	Events  []WorkspaceEvent `json:"events"`
	Next    chat.Timestamp   `json:"next"` // the cursor after this page
	HasMore bool             `json:"has_more"`
}
