package channel

import (
	"parley/cell/change"
	"parley/cell/history"
	"parley/cell/router"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func topicOf(ref topology.ChannelRef) string { return router.ChannelTopic(ref.Channel) }

// payloadOf returns the encoded client event for a change. It is deterministic, so an event
// replayed from the log has the same bytes as the live event.
func payloadOf(ch topology.ChannelID, c *change.Change) []byte {
	switch c.Kind {
	case change.Message, change.Reply:
		m := history.ToWire(ch, &history.Message{Change: *c})
		return chat.Encode(chat.MessageEvent{Type: chat.TypeMessage, ChannelID: ch, Rev: c.Rev, Message: m})
	case change.Created:
		return memberPayload(ch, c, chat.ChannelCreated)
	case change.Joined:
		return memberPayload(ch, c, chat.MemberJoined)
	case change.Left:
		return memberPayload(ch, c, chat.MemberLeft)
	case change.Deleted:
		return memberPayload(ch, c, chat.ChannelDeleted)
	default: // a kind from a newer release; clients must still receive its rev
		return memberPayload(ch, c, "unknown")
	}
}

func memberPayload(ch topology.ChannelID, c *change.Change, what string) []byte {
	ts := chat.Timestamp(c.TS)
	return chat.Encode(chat.ChannelEvent{
		Type: chat.TypeChannel, Event: what, ChannelID: ch, Rev: c.Rev, UserIDs: c.Subjects, By: c.Author, TS: &ts,
	})
}
