package history

import (
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Shown is a message as clients get it: in a page, and, without a thread yet, live.
func Shown(ch topology.ChannelID, m *Message) chat.Message {
	out := chat.Message{
		MessageID: m.ID, ChannelID: ch, Seq: m.Seq, TS: chat.Timestamp(m.TS), UserID: m.Author, Text: m.Text,
		ReplyCount: m.ReplyCount, ClientMsgID: m.ClientMsgID, Imported: m.ClientMsgID == "", // who posts has one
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
