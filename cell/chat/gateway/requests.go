package gateway

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/chat/channel"
	"parley/cell/store/router"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/server/tracing"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// requestHandler executes the requests that clients send over their sockets.
type requestHandler struct {
	now       func() time.Time
	servers   channel.Servers
	bus       router.Bus
	tracer    *tracing.Tracer
	posts     prometheus.Counter
	tasks     *taskGroup
	admission *admission.Controller
	hints     *changeHints

	starting      startingPosts
	deadlines     sharedDeadline
	postsInFlight atomic.Int64 // admitted posts of all links
}

func newRequestHandler(deps Deps, posts prometheus.Counter, tasks *taskGroup, hints *changeHints) *requestHandler {
	return &requestHandler{
		now: deps.Now, servers: deps.Servers, bus: deps.Bus, tracer: deps.Tracer,
		posts: posts, tasks: tasks, admission: deps.Admission, hints: hints,
	}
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

func (s *session) admitRequest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || !s.helloSent || s.inFlight >= postsMax {
		return false
	}
	s.inFlight++
	return true
}

// respondError fails a request. If the workspace has moved, it sends no response: the edge
// keeps the request and retries it in the owning cell.
func (s *session) respondError(ch topology.ChannelID, req uint64, err error) {
	s.queueResponse(frame.LaneOf(string(ch)), ch, req, err, frame.AnswerBody{})
	s.peer.flush()
}

// queueResponse is like respondError, but sends body if err is nil. The caller must flush the link.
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
func (h *requestHandler) typing(s *session, ch topology.ChannelID, root topology.MessageID) {
	if s.followerFor(ch) == nil || !s.isLive() {
		return
	}
	if s.user.allowTyping(ch, h.now()) {
		h.bus.Publish(router.TypingTopic(ch), []byte(strings.TrimSpace(string(s.open.User)+" "+string(root))))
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
