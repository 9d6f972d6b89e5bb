package gateway

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/router"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/frame"
)

// requestHandler executes the requests that clients send over their sockets.
type requestHandler struct {
	now       func() time.Time
	dir       Directory
	servers   channel.Servers
	bus       router.Bus
	tracer    *tracing.Tracer
	posts     prometheus.Counter
	tasks     *taskGroup
	admission *admission.Controller
	hints     *changeHints

	deadlines     sharedDeadline
	postsInFlight atomic.Int64 // admitted posts of all links
}

func newRequestHandler(deps Deps, posts prometheus.Counter, tasks *taskGroup, hints *changeHints) *requestHandler {
	return &requestHandler{
		now: deps.Now, dir: deps.Directory, servers: deps.Servers, bus: deps.Bus, tracer: deps.Tracer,
		posts: posts, tasks: tasks, admission: deps.Admission, hints: hints,
	}
}

const (
	// postQueueTimeout limits how long a post waits for the session's earlier ones. After 10 s the edge reports an
	// unknown outcome, so the cell would otherwise spend its capacity on posts that have already timed out.
	postQueueTimeout = 7 * time.Second
	// shortPostQueue is the number of a session's requests that wait without that limit, so that a stall does not
	// reorder a user's messages.
	shortPostQueue = 16
)

// queuedPost is a post that a session has received.
type queuedPost struct {
	frame.Post

	arrived time.Time
	startBy time.Time // zero in a short queue
}

// post queues a client's message. A session's posts to one channel are processed sequentially, in
// order.
func (h *requestHandler) post(s *session, f frame.Post) {
	s.mu.Lock()
	if s.closed || !s.helloSent { // edges send requests only after Opened
		s.mu.Unlock()
		return
	}
	if s.inFlight >= postsMax {
		s.mu.Unlock()
		s.respond(f.Channel, f.Req, errTooManyPosts(), frame.AnswerBody{})
		return
	}
	s.inFlight++
	busy := s.oldestPost(f.Channel) >= 0
	p := queuedPost{Post: f, arrived: time.Now()}
	if busy && s.inFlight > shortPostQueue {
		p.startBy = h.now().Add(postQueueTimeout)
	}
	s.posts = append(s.posts, p)
	s.mu.Unlock()
	if !busy {
		h.tasks.Go(func(ctx context.Context) { h.drainPosts(ctx, s, p) })
	}
}

func errTooManyPosts() error {
	return &problem.Error{Kind: problem.Exhausted, Msg: "too many posts are in flight on this connection", RetryAfter: time.Second}
}

// drainPosts processes f and then the session's later posts to the same channel. If the session
// closes, the current post still completes, and the edge retries unacknowledged posts elsewhere.
func (h *requestHandler) drainPosts(ctx context.Context, s *session, f queuedPost) {
	for more := true; more; f, more = s.finishPost(f.Channel) {
		switch {
		case s.isClosed():
		case !f.startBy.IsZero() && h.now().After(f.startBy):
			h.admission.RecordTimeout(admission.Post, s.place.Workspace)
			s.respond(f.Channel, f.Req, errTooManyPosts(), frame.AnswerBody{})
		default:
			h.postOne(h.deadlines.next(ctx, requestTimeout), s, f)
		}
	}
}

// finishPost removes the oldest post to a channel and returns the next one, if there is one.
func (s *session) finishPost(ch topology.ChannelID) (next queuedPost, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
	i := s.oldestPost(ch)
	if s.posts = slices.Delete(s.posts, i, i+1); len(s.posts) == 0 {
		s.posts = nil
	}
	if i = s.oldestPost(ch); i < 0 {
		return queuedPost{}, false
	}
	return s.posts[i], true
}

// oldestPost returns the index in s.posts of the first post to a channel, or -1. The caller must hold
// s.mu.
func (s *session) oldestPost(ch topology.ChannelID) int {
	return slices.IndexFunc(s.posts, func(f queuedPost) bool { return f.Channel == ch })
}

// sharedDeadline lets requests that start at about the same time share one timeout context. A timer
// per post would cost more than all the gateway's other work on that post.
type sharedDeadline struct {
	mu       sync.Mutex
	shared   context.Context //nolint:containedctx // reused by requests that start before rotateAt
	rotateAt time.Time
}

// next returns a context that expires after timeout, or up to an eighth of timeout later. All
// callers must pass the same parent ctx.
func (d *sharedDeadline) next(ctx context.Context, timeout time.Duration) context.Context {
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !now.Before(d.rotateAt) {
		shared, cancel := context.WithTimeout(ctx, timeout+timeout/8)
		context.AfterFunc(shared, cancel)
		d.shared, d.rotateAt = shared, now.Add(timeout/8)
	}
	return d.shared
}

// movedRetryDelay is the delay before retrying a request that was rejected during a move that was
// then aborted.
const movedRetryDelay = 5 * time.Millisecond

func (h *requestHandler) postOne(ctx context.Context, s *session, f queuedPost) {
	h.posts.Inc()
	p := channel.Post{
		Channel: topology.ChannelRef{Place: s.place, Channel: f.Channel}, Author: s.open.User,
		Root: f.ThreadRoot, Text: f.Text, Key: f.Key, Trace: h.tracer.Join("gateway", f.Trace),
	}
	done, err := h.commit(ctx, p, f.arrived)
	for problem.Is(err, problem.Moved) && s.servedAfterCutover(ctx) && sleep.For(ctx, movedRetryDelay) == nil { // retrying here preserves the order of the session's posts
		done, err = h.commit(ctx, p, time.Time{})
	}
	if p.Trace.End(err); err == nil {
		h.hints.changed(p.Channel) // beacons report all changes, but up to a second later
	}
	s.respond(f.Channel, f.Req, s.hideChannel(f.Channel, err), frame.AnswerBody{Channel: f.Channel, Message: done.ID, TS: done.TS, Seq: done.Seq, Rev: done.Rev})
}

// commit waits for a post's turn and sends it to its channel server.
func (h *requestHandler) commit(ctx context.Context, p channel.Post, arrived time.Time) (change.Change, error) {
	ticket, err := h.admission.Admit(ctx, admission.Post, admission.Request{Workspace: p.Channel.Workspace, User: p.Author, Bytes: len(p.Text), Arrived: arrived})
	if err != nil {
		return change.Change{}, err
	}
	defer ticket.Done(len(p.Text))
	h.postsInFlight.Add(1)
	defer h.postsInFlight.Add(-1)
	return h.servers.Post(ctx, p)
}

func (s *session) admitRequest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || !s.helloSent || s.inFlight >= postsMax {
		return false
	}
	s.inFlight++
	return true
}

// respond sends the response to a request. If the workspace has moved, it sends none: the edge
// keeps the request and retries it in the owning cell.
func (s *session) respond(ch topology.ChannelID, req uint64, err error, body frame.AnswerBody) {
	s.queueResponse(frame.LaneOf(string(ch)), ch, req, err, body)
	s.peer.flush()
}

// queueResponse is like respond, but the caller must flush the link.
func (s *session) queueResponse(lane int, ch topology.ChannelID, req uint64, err error, body frame.AnswerBody) {
	var timeline topology.Timeline // an error has no rev, and may precede the handshake that sets s.timeline
	if err == nil {
		timeline = s.timeline
	} else {
		body = frame.AnswerBody{Kind: problem.KindOf(err), Detail: problem.Show(err), Channel: ch}
		if p, ok := errors.AsType[*problem.Error](err); ok {
			body.Field = p.Field
			body.RetryMS = uint64(max(p.RetryAfter.Milliseconds(), 0))
		}
		if body.Kind == problem.Moved {
			s.refuse(err) // also drops the queued requests, so none can overtake this one
			return
		}
	}
	s.peer.send(lane, timeline, frame.Answer{Session: s.open.Session, Req: req, Body: body})
}

// typingInterval is the minimum interval between a user's typing events in a channel. typedMax
// limits the number of channels tracked per user.
const (
	typingInterval = 3 * time.Second
	typedMax       = 32
)

// typing publishes a typing event. The session must be subscribed to the channel, which implies
// membership.
func (h *requestHandler) typing(s *session, ch topology.ChannelID) {
	if s.followerFor(ch) == nil || !s.isLive() {
		return
	}
	if s.user.allowTyping(ch, h.now()) {
		h.bus.Publish(router.TypingTopic(ch), []byte(s.open.User))
	}
}

// allowTyping rate-limits typing events and reports whether one may be published now.
func (u *user) allowTyping(ch topology.ChannelID, now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if at, ok := u.typed[ch]; ok && now.Sub(at) < typingInterval {
		return false
	}
	if len(u.typed) >= typedMax {
		clear(u.typed)
	}
	if u.typed == nil {
		u.typed = map[topology.ChannelID]time.Time{}
	}
	u.typed[ch] = now
	return true
}
