package skewed

import "parley/internal/topology"

// Workspace names the parts of a generated workspace that operations act on.
type Workspace struct {
	Owner   User `json:"owner"`
	Busiest User `json:"busiest"`
	// Typical is in 20 channels, and Light in 5. Their own messages, reactions, mentions and threads are the same at every size.
	Typical User `json:"typical"`
	Light   User `json:"light"`
	// Colleagues post the mentions, replies and files. Every channel of the busiest user has one of them.
	Colleagues []User `json:"colleagues"`
	// Others have no token, and write the imported messages.
	Others []topology.UserID `json:"others"`

	// Channels start with the largest. It has all users, the files and the longest thread.
	Channels []topology.ChannelID `json:"channels"`
	// LongThread is the root of the longest thread. It also has the most reactions.
	LongThread    topology.MessageID   `json:"long_thread"`
	Conversations []topology.ChannelID `json:"conversations"` // of the busiest user
	Files         []topology.FileID    `json:"files"`
	Group         string               `json:"group"`
	Bot           topology.UserID      `json:"bot"`
}

// User is a user with a token.
type User struct {
	ID    topology.UserID `json:"id"`
	Name  string          `json:"name"`
	Token string          `json:"token"`
}

// Largest returns the channel that has all users and half of the messages.
func (w *Workspace) Largest() topology.ChannelID { return w.Channels[0] }

// Quiet returns a channel of the light user that has the same members and messages at every size.
func (w *Workspace) Quiet() topology.ChannelID { return w.Channels[1] }
