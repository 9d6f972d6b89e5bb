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
	// idBytesMax bounds ids in client frames: ours have 27.
	idBytesMax = 64
	// pendingBytesMax bounds the texts that one session waits for answers to.
	pendingBytesMax = 1 << 20
	// floodMax frames refused in a row for their number end the session.
	floodMax = 1000
)

const fieldCursors = "cursors" // of a resume frame

// handleClientFrame handles one frame of the client. It is called by the reader alone.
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

// handleFirstFrame takes the first frame of a client that has announced a resume.
func (s *session) handleFirstFrame(f chat.ClientFrame) error {
	if f.Type != chat.TypeResume {
		return problem.Field("type", "the first frame must be %q, as announced by resume=1", chat.TypeResume)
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
		return f, problem.Field(fieldCursors, "must give each channel id a rev, a whole number from 0 on; a JSON %s is none", typed.Value)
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
	case chat.TypePing:
		s.handlePing(f)
		return nil
	case "":
		return problem.Field("type", "is missing")
	default:
		return problem.Field("type", "is not one of resume, post, mark_read, typing_start, ping")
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

// handleResume passes the client's cursors on, once.
func (s *session) handleResume(f chat.ClientFrame) error {
	if !s.resume {
		return problem.Field("type", "resume must be announced: connect with resume=1")
	}
	if len(f.Cursors) > chat.CursorsMax {
		return problem.Field(fieldCursors, "are more than %d", chat.CursorsMax)
	}
	for ch := range f.Cursors {
		if ch == "" || len(ch) > idBytesMax {
			return problem.Field(fieldCursors, "a channel id must have 1 to %d bytes, one has %d", idBytesMax, len(ch))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resumed {
		return problem.Field("type", "resume counts only once, as the first frame")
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

// submitRequest keeps a request until it is answered and sends it, at once or when the
// session is open at a gateway.
func (s *session) submitRequest(f chat.ClientFrame, now time.Time, trace *tracing.Span, build func(topology.SessionID, uint64) frame.Frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) >= s.owner.cfg.HoldPostsMax || len(s.pending) > 0 && s.pendingBytes+len(f.Text) > pendingBytesMax {
		return &problem.Error{Kind: problem.Exhausted, Msg: "too many frames wait for their answers", RetryAfter: time.Second}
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

// sendPending queues what the present gateway has not had, in order, for the caller
// to flush. The caller holds s.mu.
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

// frame is the request as a gateway gets it, with its trace if the gateway can read that.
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

// sendActivity tells the gateway whether the user is there. The caller holds s.mu.
func (s *session) sendActivity() {
	if s.att != nil && s.att.opened {
		s.att.link.send(frame.Control, frame.Activity{Session: s.att.id, Active: !s.idle})
	}
}

// handleResponse gives the client the outcome of a held request, with what else the turn has
// for it. rehome says that the gateway no longer serves the workspace: the request
// stays held.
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
		err := &problem.Error{Kind: b.Kind, Msg: b.Detail, Field: b.Field, RetryAfter: time.Duration(b.RetryMS) * time.Millisecond} //nolint:gosec // a hint
		h.trace.End(err)
		s.sendError(h.id, err)
		return false
	}
	h.trace.End(nil)
	if h.id == "" {
		return false // nobody asked for an ack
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

// expirePending answers what has waited too long. Sent or not decides whether it may
// have been done.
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
		h.trace.End(problem.New(problem.Unavailable, "no answer in time"))
		if h.sent {
			s.sendError(h.id, &problem.Error{Kind: problem.Unknown, Msg: "the cell did not answer in time; repeat with the same client_msg_id", RetryAfter: time.Second})
			continue
		}
		s.sendError(h.id, &problem.Error{Kind: problem.Unavailable, Msg: "the workspace's cell can't be reached; try again", RetryAfter: time.Second})
	}
}
