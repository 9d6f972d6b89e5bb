package workday

import (
	"bytes"
	"context"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// field returns the value of an event's first field with the given name, if it is a number or a string without
// escapes. The generator shares its cores with the server, so it does not decode whole events. JSON escapes
// the quotes in a message's text, which therefore cannot imitate a field.
func field(event []byte, name string) []byte {
	_, rest, _ := bytes.Cut(event, []byte(`"`+name+`":`))
	if text, ok := bytes.CutPrefix(rest, []byte(`"`)); ok {
		text, _, _ = bytes.Cut(text, []byte(`"`))
		return text
	}
	return rest[:max(bytes.IndexAny(rest, ",}"), 0)]
}

// number parses the digits at the start of text.
func number(text []byte) (n uint64) {
	for _, c := range text {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + uint64(c-'0')
	}
	return n
}

// handle processes an event from the server.
func (s *socket) handle(ctx context.Context, event []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard()
	switch string(field(event, "type")) {
	case chat.TypePong:
		s.finish(number(field(event, "id")), ending{})
	case chat.TypeAck:
		s.handleAck(event)
	case chat.TypeError:
		s.finish(number(field(event, "id")), ending{refusal: string(field(event, "kind")) + ": " + string(field(event, "detail"))})
	case chat.TypeMessage:
		if c, isNew := s.advance(event); isNew {
			s.g.read(s, c, topology.MessageID(field(event, "message_id")), field(event, "client_msg_id"))
		}
	case chat.TypeResumed:
		if string(field(event, "channel_id")) == string(chat.UserCursor) {
			return
		}
		if s.resuming--; s.resuming == 0 {
			s.finishReconnect(ending{})
		}
	case chat.TypeGoaway:
		s.closing = true
		s.startDialing(ctx, false).required = true
	case chat.TypeTyping, chat.TypeReadState, chat.TypePresenceBatch, chat.TypeThreadState, chat.TypeInbox:
	default:
		s.advance(event)
	}
}

// handleAck ends a request. The caller must hold s.mu.
func (s *socket) handleAck(event []byte) {
	r, ok := s.finish(number(field(event, "id")), ending{})
	if !ok || r.action != Post {
		return
	}
	c := s.g.channels[r.frame.ChannelID]
	c.reached(number(field(event, "rev")))
	if r.frame.ThreadRoot == nil {
		s.g.threads.add(recentPost{c, topology.MessageID(field(event, "message_id"))})
	}
}

// advance moves a cursor to the event's rev, if it has one, and counts a gap or a duplicate. It reports whether
// the event is a new change. The caller must hold s.mu.
func (s *socket) advance(event []byte) (_ topology.ChannelID, isNew bool) {
	id, rev := topology.ChannelID(field(event, "channel_id")), number(field(event, "rev"))
	cursor, subscribed := s.cursors[id]
	switch {
	case rev == 0 || !subscribed:
		return id, false
	case rev <= cursor:
		s.g.recorder.update(func(r *recorder) { r.result.Duplicated++ })
		return id, false
	case rev > cursor+1:
		s.g.recorder.update(func(r *recorder) { r.result.Skipped += int64(rev - cursor - 1) }) //nolint:gosec // revs are below 2^53
	}
	s.cursors[id] = rev
	if c := s.g.channels[id]; c != nil {
		c.reached(rev)
	}
	return id, true
}
