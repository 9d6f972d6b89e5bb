package chat

import "parley/internal/topology"

// TopicChange describes the latest change of a channel's topic. It is empty if none is recorded.
type TopicChange struct {
	By topology.UserID `json:"by,omitempty" doc:"absent for a service token, or if the caller is a guest who cannot see that user"`
	TS *Timestamp      `json:"ts,omitempty" format:"date-time"`
}
