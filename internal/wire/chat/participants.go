package chat

import "parley/internal/topology"

// ThreadParticipantsMax is the number of participants listed per thread.
const ThreadParticipantsMax = 5

// ThreadParticipants is the response to GET /api/v1/channels/{id}/thread_participants.
type ThreadParticipants struct {
	UserIDs map[topology.MessageID][]topology.UserID `json:"user_ids" doc:"for each root message that has replies, up to 5 authors of its latest 20 replies, most recent first"`
}
