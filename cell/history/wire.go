package history

import (
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// ToWire converts a message to the client API format, which is used in history pages and (without a
// thread summary) in live events.
func ToWire(ch topology.ChannelID, m *Message) chat.Message {
	out := chat.Message{
		MessageID: m.ID, ChannelID: ch, Seq: m.Seq, TS: chat.Timestamp(m.TS), UserID: m.Author, Text: m.Text,
		ReplyCount: m.ReplyCount, ClientMsgID: m.ClientMsgID, Imported: m.ClientMsgID == "", // only imported messages lack a client_msg_id
	}
	if m.Root != "" {
		root := m.Root
		out.ThreadRoot = &root
	}
	if m.LastReplyTS != 0 {
		ts := chat.Timestamp(m.LastReplyTS)
		out.LastReplyTS = &ts
	}
	return out
}
