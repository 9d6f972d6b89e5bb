package edge

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"parley/internal/jsontext"
	"parley/internal/problem"
	"parley/internal/server/tracing"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

const (
	// idBytesMax limits the length of IDs in client frames. Parley's IDs are 27 bytes.
	idBytesMax = 64
	// frameValuesMax limits the JSON values of a frame. A resume frame has the most.
	frameValuesMax = 2 * chat.CursorsMax
	// floodMax is the number of consecutive rate-limited frames after which a session is closed.
	floodMax = 1000
)

const fieldCursors = "cursors" // field name in a resume frame

// handleMessage implements socketHandler.
func (s *session) handleMessage(text bool, data []byte, now time.Time) {
	if !text {
		s.sendError("", problem.New(problem.Invalid, "frames must be JSON text"))
		return
	}
	s.handleClientFrame(data, now)
}

// handleClientFrame parses, rate-limits and dispatches one client frame.
func (s *session) handleClientFrame(data []byte, now time.Time) {
	f, err := parseClient(data)
	if s.expectsResume() {
		if err == nil {
			err = s.handleFirstFrame(f)
		}
		if err != nil {
			s.socket.close(closeMisuse, "no valid resume frame", errorEvent(f.ID, err))
		}
		return
	}
	if limited := s.checkRateLimits(f.Type, now); limited != nil {
		if s.framesRefused++; s.framesRefused > floodMax {
			s.socket.close(closeMisuse, "too many frames")
			return
		}
		s.sendError(f.ID, limited)
		return
	}
	s.framesRefused = 0
	if err == nil {
		err = s.dispatch(f, now)
	}
	if err != nil {
		s.sendError(f.ID, err)
	}
}

// checkRateLimits counts a frame against the socket's limit and, if it causes work in the cell, against
// those of the user and the workspace.
func (s *session) checkRateLimits(frameType string, now time.Time) error {
	if !s.frameLimit.AllowN(now, 1) {
		return &problem.Error{Kind: problem.Exhausted, Msg: "too many frames; slow down", RetryAfter: untilNextToken(&s.frameLimit, now) + time.Millisecond}
	}
	switch frameType {
	case chat.TypePost, chat.TypeMarkRead, chat.TypeTypingStart, chat.TypePresenceSubscribe:
		return s.owner.rates.consume(s.credential.userKey, now)
	default:
		return nil
	}
}

// handleFirstFrame handles the first frame from a client that connected with resume=1.
func (s *session) handleFirstFrame(f chat.ClientFrame) error {
	if f.Type != chat.TypeResume {
		return problem.Field("type", "the first frame must be %q when connecting with resume=1", chat.TypeResume)
	}
	return s.handleResume(f)
}

func (s *session) expectsResume() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stream.expectsResume()
}

func parseClient(data []byte) (chat.ClientFrame, error) {
	var f chat.ClientFrame
	if !utf8.Valid(data) {
		return f, problem.New(problem.Invalid, "the frame is not valid UTF-8")
	}
	if !bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{")) {
		return f, problem.New(problem.Invalid, "the frame is not a JSON object")
	}
	if err := jsontext.Count("", data, frameValuesMax); err != nil {
		return f, problem.Wrap(err, problem.Invalid, "the frame has more than %d JSON values or %d levels of nesting", frameValuesMax, jsontext.DepthMax)
	}
	err := json.Unmarshal(data, &f)
	typed, wrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case wrongType:
		return f, typeError(typed)
	case err != nil:
		return f, problem.Wrap(err, problem.Invalid, "the frame is not a JSON object: %v", err)
	case len(f.ID) > chat.ClientMsgIDBytesMax:
		f.ID = ""
		return f, problem.Field("id", "is longer than %d bytes", chat.ClientMsgIDBytesMax)
	}
	return f, nil
}

// typeError names the frame's field, without the map key or array index that follows it in the decoder's path.
func typeError(err *json.UnmarshalTypeError) error {
	field, _, _ := strings.Cut(err.Field, ".")
	if field == fieldCursors {
		return problem.Field(field, "must map each channel ID to a non-negative integer rev, but got a JSON %s", err.Value)
	}
	return problem.Field(field, "can't be a JSON %s", err.Value)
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
	if !s.stream.resumeAnnounced { // immutable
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
	if !s.stream.expectsResume() {
		return problem.Field("type", "resume is allowed only once, as the first frame")
	}
	s.stream.resume(f.Cursors)
	if a := s.binding.current; a != nil {
		a.link.send(frame.Control, resumeFrames(a.id, s.stream.wireCursors())...)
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
	trace := s.owner.tracer.Post("post", "")
	if trace != nil {
		trace.Note(tracing.Text("workspace", s.credential.workspace), tracing.Text("channel", f.ChannelID), tracing.Text("by", "socket"))
	}
	err := s.submitRequest(f, p, now, trace)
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
	return s.submitRequest(f, frame.MarkRead{Channel: f.ChannelID, Message: f.LastReadMessageID}, now, nil)
}

// submitRequest sends a request as soon as the session is open on a gateway, and keeps it until its
// response arrives.
func (s *session) submitRequest(f chat.ClientFrame, body frame.Frame, now time.Time, trace *tracing.Span) error {
	r := &pendingRequest{id: f.ID, body: body, lane: frame.LaneOf(string(f.ChannelID)), bytes: len(f.Text), submitted: now, trace: trace}
	w, err := s.requests.submit(r, s.owner.cfg.HoldPostsMax)
	s.owner.load.RecordRequest(now)
	s.socket.deadlines.checkSoon()
	switch {
	case w != nil && r.isPost():
		s.socket.in.flushAfterRead(w)
	case w != nil:
		w.flushSoon()
	case r.isPost():
		s.promote(priorityPost)
	default:
		s.promote(priorityWaiting)
	}
	return err
}

func (s *session) handleTyping(f chat.ClientFrame) error {
	if err := checkChannel(f.ChannelID); err != nil {
		return err
	}
	var root topology.MessageID
	if f.ThreadRoot != nil {
		if root = *f.ThreadRoot; len(root) > idBytesMax {
			return problem.Field("thread_root", "is longer than %d bytes", idBytesMax)
		}
	}
	s.presence.typing(f.ChannelID, root)
	s.promote(priorityWaiting)
	return nil
}

func (s *session) handlePresenceSubscribe(f chat.ClientFrame) error {
	const field = "user_ids"
	if len(f.UserIDs) > chat.PresenceUsersMax {
		return problem.Field(field, "must have at most %d entries, has %d", chat.PresenceUsersMax, len(f.UserIDs))
	}
	for _, id := range f.UserIDs {
		if id == "" || len(id) > idBytesMax {
			return problem.Field(field, "user IDs must have 1 to %d bytes, but one has %d", idBytesMax, len(id))
		}
	}
	s.presence.subscribe(f.UserIDs)
	if f.ID != "" {
		s.socket.send(chat.AckEvent{Type: chat.TypeAck, ID: f.ID})
	}
	return nil
}

func (s *session) handlePing(f chat.ClientFrame) {
	if f.Active != nil {
		s.presence.setIdle(!*f.Active)
	}
	s.socket.send(chat.PongEvent{Type: chat.TypePong, ID: f.ID})
}

// handleResponse completes a pending request and sends the result to the client. It is flushed
// with the rest of the batch. It returns true, and leaves the request pending, if the gateway no
// longer serves the workspace.
func (s *session) handleResponse(a *attachment, f frame.Answer, batch *frameBatch) (reattach bool) {
	r, moved := s.requests.complete(a, &f)
	if r == nil {
		return moved
	}
	if r.isPost() {
		took := r.before + time.Since(r.submitted)
		s.owner.metrics.waits.record(s.credential.workspace, took)
		s.owner.observer.countPost(a.link.gateway, took)
	}
	b := f.Body
	if b.Kind != "" {
		err := &problem.Error{Kind: b.Kind, Msg: b.Detail, Field: b.Field, RetryAfter: time.Duration(b.RetryMS) * time.Millisecond} //nolint:gosec // the delay is only a hint, so overflow is harmless
		r.trace.End(err)
		s.relayError(r, err, batch)
		return false
	}
	r.trace.End(nil)
	if r.id == "" {
		return false // the client did not request an ack
	}
	ack := chat.AckEvent{Type: chat.TypeAck, ID: r.id, ChannelID: b.Channel}
	if b.Message != "" {
		ack.Posted = &chat.Posted{MessageID: b.Message, TS: chat.Timestamp(b.TS), Seq: b.Seq, Rev: b.Rev}
	}
	batch.push(&s.socket, eventFrame(ack))
	return false
}

// relayError sends the cell's error response to the client.
func (s *session) relayError(r *pendingRequest, err *problem.Error, batch *frameBatch) {
	if r.isPost() && err.Kind == problem.Exhausted && err.RetryAfter >= postBackoff {
		s.backOff(err)
	}
	if r.sends > 1 && (err.Kind == problem.Exhausted || err.Kind == problem.Unavailable) {
		err = errRetryRefused(err.RetryAfter)
	}
	s.owner.metrics.refused.WithLabelValues(string(problem.KindOf(err))).Inc()
	batch.push(&s.socket, eventFrame(errorEvent(r.id, err)))
}

// expireRequests fails the requests that have timed out, and returns how long the oldest remaining
// one has waited. A request that was sent to a gateway may have been applied, so its outcome is
// reported as unknown.
func (s *session) expireRequests(now time.Time) time.Duration {
	expired, oldest := s.requests.expire(now, s.owner.cfg.HoldMax)
	for _, r := range expired {
		r.trace.End(problem.New(problem.Unavailable, "timed out waiting for the cell's response"))
		if r.sends > 0 {
			s.sendError(r.id, &problem.Error{Kind: problem.Unknown, Msg: "the cell did not respond in time; retry with the same client_msg_id", RetryAfter: time.Second})
			continue
		}
		s.sendError(r.id, &problem.Error{Kind: problem.Unavailable, Msg: "the workspace's cell can't be reached; try again", RetryAfter: time.Second})
	}
	return oldest
}
