package history

import (
	"encoding/json"
	"slices"

	"parley/cell/change"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// ToWire converts a message to the client API format, which is used in history pages and (without a
// thread summary) in live events.
func ToWire(ch topology.ChannelID, m *Message) chat.Message { return ToWireFor(ch, m, "") }

// shownEditTime returns the time of the latest edit, which for an import is the time in its source.
func (m *Message) shownEditTime() *chat.Timestamp {
	i := slices.IndexFunc(m.Amendments, func(a Amendment) bool { return a.Name == partText })
	switch {
	case i < 0 || m.Amendments[i].Count == 0:
		return new(chat.Timestamp(m.EditedTS))
	case m.Amendments[i].Count == change.NotEdited:
		return nil
	}
	return new(chat.Timestamp(m.Amendments[i].Count)) //nolint:gosec // it was a timestamp
}

// ToWireFor is like ToWire, but also lists viewer in each reaction that viewer added, even if the
// list of users is truncated.
func ToWireFor(ch topology.ChannelID, m *Message, viewer topology.UserID) chat.Message {
	out := chat.Message{
		MessageID: m.ID, ChannelID: ch, Seq: m.Seq, TS: chat.Timestamp(m.TS), UserID: m.Author, Text: m.Text,
		ReplyCount: m.ReplyCount, ClientMsgID: m.ClientMsgID, Imported: m.ClientMsgID == "", // only imported messages lack a client_msg_id
		Rev: m.AmendedRev, Version: m.Version(), Deleted: m.IsDeleted(), PinnedBy: m.PinnedBy, DeletedReplyCount: m.DeletedReplies,
		Broadcast: m.CopySeq() != 0, Files: FilesToWire(m.Files), Rich: RichToWire(m.Rich),
		RemovedPreviews: m.RemovedPreviews,
	}
	if m.Root != "" {
		root := m.Root
		out.ThreadRoot = &root
	}
	if m.LastReplyTS != 0 {
		ts := chat.Timestamp(m.LastReplyTS)
		out.LastReplyTS = &ts
	}
	if m.EditedRev != 0 && (out.Rich == nil || out.Rich.Stream == "") { // the edits of a stream only add text
		out.EditedTS = m.shownEditTime()
	}
	if t := m.Target; t != nil {
		out.BroadcastOf = &chat.MessageRef{MessageID: t.ID, ThreadRoot: t.Root}
		out.LateBroadcast = m.IsLateBroadcast()
	}
	for _, r := range m.Reactions {
		n := min(len(r.Users), chat.ReactionUsersMax)
		users := r.Users[:n:n]
		if slices.Contains(r.Users[n:], viewer) {
			users = append(users, viewer)
		}
		out.Reactions = append(out.Reactions, chat.Reaction{Name: r.Emoji, Count: uint64(len(r.Users)), UserIDs: users})
	}
	return out
}

// FilesToWire converts attachments to the client API format.
func FilesToWire(files []change.File) (out []chat.File) {
	for _, f := range files {
		out = append(out, chat.File(f))
	}
	return out
}

// RichToWire decodes Change.Rich. It returns nil for a plain message. It also returns nil if the JSON is
// corrupt, so that clients show the message's text.
func RichToWire(encoded string) *chat.Rich {
	if encoded == "" {
		return nil
	}
	var r chat.Rich
	if json.Unmarshal([]byte(encoded), &r) != nil {
		return nil
	}
	return &r
}
