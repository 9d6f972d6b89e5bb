package chat

import "parley/internal/topology"

// PresenceEvent reports a user's status: online, away, offline or unknown. Without a UserID it
// applies to all users: "unknown" means that presence is unavailable, and "offline" is sent on
// recovery, followed by events for the users who are connected.
type PresenceEvent struct {
	Type   string          `json:"type"`
	UserID topology.UserID `json:"user_id,omitempty"`
	Status string          `json:"status" enum:"online,away,offline,unknown"`
}
