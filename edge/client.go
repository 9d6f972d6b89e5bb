package edge

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"time"
	"unicode/utf8"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

const (
	// idBytesMax limits the length of IDs in client frames. Parley's IDs are 27 bytes.
	idBytesMax = 64
	// pendingBytesMax limits the total text size of a session's unacknowledged posts.
	pendingBytesMax = 1 << 20
	// floodMax is the number of consecutive rate-limited frames after which a session is closed.
	floodMax = 1000
)

const fieldCursors = "cursors" // field name in a resume frame

// handleClientFrame parses, rate-limits and dispatches one client frame. Only the socket's reader
// may call it.
func (s *session) handleClientFrame(data []byte) {
	now := time.Now()
	f, err := parseClient(data)
	if s.resume && !s.resumeSeen() {
		if err == nil {
			err = s.handleFirstFrame(f)
		}
		if err != nil {
			s.close(closeMisuse, "no valid resume frame", errorEvent(f.ID, err))
		}
		return
	}
	if ok, wait := s.bucket.allow(now); !ok {
		if s.bucket.refused > floodMax {
			s.close(closeMisuse, "too many frames")
			return
		}
		s.sendError(f.ID, &problem.Error{Kind: problem.Exhausted, Msg: "too many frames; slow down", RetryAfter: wait + time.Millisecond})
		return
	}
	if err == nil {
		err = s.dispatch(f, now)
	}
	if err != nil {
		s.sendError(f.ID, err)
	}
}

// handleFirstFrame handles the first frame from a client that connected with resume=1.
func (s *session) handleFirstFrame(f chat.ClientFrame) error {
	if f.Type != chat.TypeResume {
		return problem.Field("type", "the first frame must be %q when connecting with resume=1", chat.TypeResume)
	}
	return s.handleResume(f)
}

func (s *session) resumeSeen() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.resumed
}

func parseClient(data []byte) (chat.ClientFrame, error) {
	var f chat.ClientFrame
	if !utf8.Valid(data) {
		return f, problem.New(problem.Invalid, "the frame is not valid UTF-8")
	}
	if !bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{")) {
		return f, problem.New(problem.Invalid, "the frame is not a JSON object")
	}
	err := json.Unmarshal(data, &f)
	var typed *json.UnmarshalTypeError
	switch {
	case errors.As(err, &typed) && typed.Field == fieldCursors:
		return f, problem.Field(fieldCursors, "must map each channel ID to a non-negative integer rev, but got a JSON %s", typed.Value)
	case errors.As(err, &typed):
		return f, problem.Field(typed.Field, "can't be a JSON %s", typed.Value)
	case err != nil:
		return f, problem.Wrap(err, problem.Invalid, "the frame is not a JSON object: %v", err)
	case len(f.ID) > chat.ClientMsgIDBytesMax:
		f.ID = ""
		return f, problem.Field("id", "is longer than %d bytes", chat.ClientMsgIDBytesMax)
	}
	return f, nil
}

func (s *session) dispatch(f chat.ClientFrame, now time.Time) error {
	switch f.Type {
	case chat.TypeResume:
		return s.handleResume(f)
	case chat.TypePost:
		return s.handlePost(f, now)
	case chat.TypeMarkRead:
		return s.handleMarkRead(f, now)
	case chat.TypeTypingStart:
		return s.handleTyping(f)
	case chat.TypePresenceSubscribe:
		return s.handlePresenceSubscribe(f)
	case chat.TypePing:
		s.handlePing(f)
		return nil
	case "":
		return problem.Field("type", "is missing")
	default:
		return problem.Field("type", "is not one of resume, post, mark_read, typing_start, presence_subscribe, ping")
	}
}

func checkChannel(ch topology.ChannelID) error {
	if ch == "" {
		return problem.Field("channel_id", "is missing")
	}
	if len(ch) > idBytesMax {
		return problem.Field("channel_id", "is longer than %d bytes", idBytesMax)
	}
	return nil
}

// handleResume stores the client's cursors and forwards them to the gateway. A socket can resume
// only once.
func (s *session) handleResume(f chat.ClientFrame) error {
	if !s.resume {
		return problem.Field("type", "a resume frame requires connecting with resume=1")
	}
	if len(f.Cursors) > chat.CursorsMax {
		return problem.Field(fieldCursors, "must have at most %d entries", chat.CursorsMax)
	}
	for ch := range f.Cursors {
		if ch == "" || len(ch) > idBytesMax {
			return problem.Field(fieldCursors, "channel IDs must have 1 to %d bytes, but one has %d", idBytesMax, len(ch))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resumed {
		return problem.Field("type", "resume is allowed only once, as the first frame")
	}
	s.resumed = true
	s.awaiting = make(map[topology.ChannelID]struct{}, len(f.Cursors))
	for ch, rev := range f.Cursors {
		s.cursors.put(&cursor{channel: ch, rev: rev})
		if ch != chat.UserCursor {
			s.awaiting[ch] = struct{}{}
		}
	}
	if s.att != nil {
		s.att.link.send(frame.Control, resumeFrames(s.att.id, cursorList(s.cursors))...)
	}
	return nil
}

func (s *session) handlePost(f chat.ClientFrame, now time.Time) error {
	if err := checkChannel(f.ChannelID); err != nil {
		return err
	}
	if len(f.FileIDs) > 0 {
		return problem.Field("file_ids", "cannot be sent over the socket; use POST /api/v1/channels/{channel_id}/messages")
	}
	if n := utf8.RuneCountInString(f.Text); n == 0 || n > chat.TextRunesMax {
		return problem.Field("text", "must have 1 to %d characters, has %d", chat.TextRunesMax, n)
	}
	if len(f.ClientMsgID) > chat.ClientMsgIDBytesMax {
		return problem.Field("client_msg_id", "is longer than %d bytes", chat.ClientMsgIDBytesMax)
	}
	p := frame.Post{Channel: f.ChannelID, Key: f.ClientMsgID, Text: f.Text}
	if f.ThreadRoot != nil {
		p.ThreadRoot = *f.ThreadRoot
	}
	if len(p.ThreadRoot) > idBytesMax {
		return problem.Field("thread_root", "is longer than %d bytes", idBytesMax)
	}
	if p.Key == "" {
		p.Key = rand.Text()
	}
	s.owner.lastPost.Store(now.UnixNano())
	trace := s.owner.tracer.Post("post", "")
	if trace != nil {
		trace.Note(tracing.Text("workspace", s.claims.Workspace), tracing.Text("channel", f.ChannelID), tracing.Text("by", "socket"))
	}
	err := s.submitRequest(f, now, trace, func(id topology.SessionID, req uint64) frame.Frame {
		p.Session, p.Req = id, req
		return p
	})
	if err != nil {
		trace.End(err)
	}
	return err
}

func (s *session) handleMarkRead(f chat.ClientFrame, now time.Time) error {
	if err := checkChannel(f.ChannelID); err != nil {
		return err
	}
	if f.LastReadMessageID == "" || len(f.LastReadMessageID) > idBytesMax {
		return problem.Field("last_read_message_id", "must have 1 to %d bytes", idBytesMax)
	}
	return s.submitRequest(f, now, nil, func(id topology.SessionID, req uint64) frame.Frame {
		return frame.MarkRead{Session: id, Req: req, Channel: f.ChannelID, Message: f.LastReadMessageID}
	})
}

// submitRequest keeps a request in the pending list until its response arrives. The request is sent
// as soon as the session is open on a gateway.
func (s *session) submitRequest(f chat.ClientFrame, now time.Time, trace *tracing.Span, build func(topology.SessionID, uint64) frame.Frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) >= s.owner.cfg.HoldPostsMax || len(s.pending) > 0 && s.pendingBytes+len(f.Text) > pendingBytesMax {
		return &problem.Error{Kind: problem.Exhausted, Msg: "too many requests are in flight on this connection", RetryAfter: time.Second}
	}
	s.owner.pool.inFlight.Add(1)
	s.nextReq++
	s.pendingBytes += len(f.Text)
	req := s.nextReq
	s.pending = append(s.pending, &pendingRequest{
		req: req, id: f.ID, lane: frame.LaneOf(string(f.ChannelID)), bytes: len(f.Text), deadline: now.Add(s.owner.cfg.HoldMax), trace: trace,
		build: func(id topology.SessionID) frame.Frame { return build(id, req) },
	})
	w := s.sendPending()
	switch {
	case w == nil:
	case s.deferFlush:
		s.loop.flushLater(w)
	default:
		w.flush()
	}
	return nil
}

// sendPending queues, in order, the pending requests that the current gateway has not received. It
// returns the link for the caller to flush, or nil if the session is not open. The caller must hold
// s.mu.
func (s *session) sendPending() *gatewayLink {
	if s.att == nil || !s.att.opened {
		return nil
	}
	w := s.att.link
	for _, h := range s.pending {
		if !h.sentToCurrent {
			h.sentToCurrent, h.sent = true, true
			w.queue(h.lane, h.frame(s.att.id, w))
		}
	}
	return w
}

// frame builds the link frame for the request, including the trace context if the gateway supports
// it.
//
//nolint:ireturn // Frame is a closed sum type
func (h *pendingRequest) frame(id topology.SessionID, w *gatewayLink) frame.Frame {
	f := h.build(id)
	if h.trace == nil || !w.conn.Traces() {
		return f
	}
	if p, ok := f.(frame.Post); ok {
		p.Trace = h.trace.Parent()
		return p
	}
	return f
}

func (s *session) handleTyping(f chat.ClientFrame) error {
	if err := checkChannel(f.ChannelID); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.att != nil && s.att.opened {
		s.att.link.send(frame.LaneOf(string(f.ChannelID)), frame.Typing{Session: s.att.id, Channel: f.ChannelID})
	}
	return nil
}

func (s *session) handlePing(f chat.ClientFrame) {
	if f.Active != nil {
		s.mu.Lock()
		if idle := !*f.Active; idle != s.idle {
			s.idle = idle
			s.sendActivity()
		}
		s.mu.Unlock()
	}
	s.send(chat.PongEvent{Type: chat.TypePong, ID: f.ID})
}

// sendActivity reports to the gateway whether the user is active. The caller must hold s.mu.
func (s *session) sendActivity() {
	if s.att != nil && s.att.opened {
		s.att.link.send(frame.Control, frame.Activity{Session: s.att.id, Active: !s.idle})
	}
}

// handleResponse completes a pending request and sends the result to the client; an ack is flushed
// with the rest of the batch. It returns true, and leaves the request pending, if the gateway no
// longer serves the workspace.
func (s *session) handleResponse(a *attachment, f frame.Answer, batch *frameBatch) (reattach bool) {
	s.mu.Lock()
	if s.att != a {
		s.mu.Unlock()
		return false
	}
	i := 0
	for i < len(s.pending) && s.pending[i].req != f.Req {
		i++
	}
	if i == len(s.pending) || f.Body.Kind == problem.Moved {
		s.mu.Unlock()
		return i < len(s.pending)
	}
	h := s.pending[i]
	s.pending = append(s.pending[:i], s.pending[i+1:]...)
	s.pendingBytes -= h.bytes
	s.mu.Unlock()
	s.owner.pool.inFlight.Add(-1)
	b := f.Body
	if b.Kind != "" {
		err := &problem.Error{Kind: b.Kind, Msg: b.Detail, Field: b.Field, RetryAfter: time.Duration(b.RetryMS) * time.Millisecond} //nolint:gosec // the delay is only a hint, so overflow is harmless
		h.trace.End(err)
		s.sendError(h.id, err)
		return false
	}
	h.trace.End(nil)
	if h.id == "" {
		return false // the client did not request an ack
	}
	ack := chat.AckEvent{Type: chat.TypeAck, ID: h.id, ChannelID: b.Channel}
	if b.Message != "" {
		ack.Posted = &chat.Posted{MessageID: b.Message, TS: chat.Timestamp(b.TS), Seq: b.Seq, Rev: b.Rev}
	}
	if s.push(wsFrame(opText, chat.Encode(ack))) {
		batch.wake = append(batch.wake, s)
	}
	return false
}

// expirePending fails the requests that have timed out. A request that was sent to a gateway may
// have been applied, so its outcome is reported as unknown.
func (s *session) expirePending(now time.Time) {
	s.mu.Lock()
	var expired []*pendingRequest
	for len(s.pending) > 0 && now.After(s.pending[0].deadline) {
		expired = append(expired, s.pending[0])
		s.pendingBytes -= s.pending[0].bytes
		s.pending = s.pending[1:]
	}
	s.mu.Unlock()
	s.owner.pool.inFlight.Add(-int64(len(expired)))
	for _, h := range expired {
		h.trace.End(problem.New(problem.Unavailable, "timed out waiting for the cell's response"))
		if h.sent {
			s.sendError(h.id, &problem.Error{Kind: problem.Unknown, Msg: "the cell did not respond in time; retry with the same client_msg_id", RetryAfter: time.Second})
			continue
		}
		s.sendError(h.id, &problem.Error{Kind: problem.Unavailable, Msg: "the workspace's cell can't be reached; try again", RetryAfter: time.Second})
	}
}
