package gateway

import (
	"context"
	"errors"
	"sync"
	"time"

	"parley/cell/channel"
	"parley/cell/router"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/frame"
)

// post takes a client's message. Posts of a session to one channel are done one
// after the other, in their order.
func (s *session) post(f frame.Post) {
	s.mu.Lock()
	if s.closed || !s.helloSent { // an edge sends requests after Opened only
		s.mu.Unlock()
		return
	}
	if s.inFlight >= postsMax {
		s.mu.Unlock()
		s.respond(f.Channel, f.Req, &problem.Error{
			Kind: problem.Exhausted, Msg: "too many messages wait for their answer", RetryAfter: time.Second,
		}, frame.AnswerBody{})
		return
	}
	s.inFlight++
	s.g.postsInFlight.Add(1)
	queue, busy := s.posts[f.Channel]
	if s.posts == nil {
		s.posts = map[topology.ChannelID][]frame.Post{}
	}
	s.posts[f.Channel] = append(queue, f)
	s.mu.Unlock()
	if !busy {
		s.g.submit(func(ctx context.Context) { s.drainPosts(ctx, f.Channel) })
	}
}

// drainPosts does what waits for a channel. It goes on when the session has ended:
// what was taken is done, and the edge sends it again elsewhere if it must.
func (s *session) drainPosts(ctx context.Context, ch topology.ChannelID) {
	for {
		s.mu.Lock()
		queue := s.posts[ch]
		if len(queue) == 0 || s.closed {
			s.g.postsInFlight.Add(-int64(len(queue)))
			if delete(s.posts, ch); len(s.posts) == 0 {
				s.posts = nil
			}
			s.mu.Unlock()
			return
		}
		f := queue[0]
		s.posts[ch] = queue[1:]
		s.mu.Unlock()
		s.postOne(s.g.deadlines.next(ctx, requestTimeout), f)
		s.g.postsInFlight.Add(-1)
		s.mu.Lock()
		s.inFlight--
		s.mu.Unlock()
	}
}

// sharedDeadline gives requests that begin at about the same time one context: a timer for each
// post costs more than the rest of what the gateway does with it.
type sharedDeadline struct {
	mu       sync.Mutex
	shared   context.Context //nolint:containedctx // of the requests that begin until then
	rotateAt time.Time
}

// next is a context that ends after a time, or an eighth of that later. All callers have
// the same ctx.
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

// movedRetryDelay is the pause before what was refused is tried again, if its workspace stays in the cell after all.
const movedRetryDelay = 5 * time.Millisecond

func (s *session) postOne(ctx context.Context, f frame.Post) {
	s.g.metrics.posts.Inc()
	p := channel.Post{
		Channel: topology.ChannelRef{Place: s.place, Channel: f.Channel}, Author: s.open.User,
		Root: f.ThreadRoot, Text: f.Text, Key: f.Key, Trace: s.g.deps.Tracer.Join("gateway", f.Trace),
	}
	done, err := s.g.deps.Servers.Post(ctx, p)
	for problem.Is(err, problem.Moved) && s.servedAfterCutover(ctx) && sleep.For(ctx, movedRetryDelay) == nil { // it has kept its place among the session's posts
		done, err = s.g.deps.Servers.Post(ctx, p)
	}
	p.Trace.End(err)
	s.respond(f.Channel, f.Req, err, frame.AnswerBody{Channel: f.Channel, Message: done.ID, TS: done.TS, Seq: done.Seq, Rev: done.Rev})
}

// markRead moves the user's mark; its sessions are told by a notice.
func (s *session) markRead(f frame.MarkRead) {
	if !s.admitRequest() {
		s.respond(f.Channel, f.Req, problem.New(problem.Exhausted, "too many requests wait for their answer"), frame.AnswerBody{})
		return
	}
	s.g.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		_, err := s.g.deps.Unread.MarkRead(ctx, s.place, s.open.User, f.Channel, f.Message)
		for problem.Is(err, problem.Moved) && s.servedAfterCutover(ctx) && sleep.For(ctx, movedRetryDelay) == nil {
			_, err = s.g.deps.Unread.MarkRead(ctx, s.place, s.open.User, f.Channel, f.Message)
		}
		if err == nil {
			if serving, _ := s.g.stillServes(ctx, s.place); !serving {
				err = errMoved()
			}
		}
		s.respond(f.Channel, f.Req, err, frame.AnswerBody{Channel: f.Channel})
		s.mu.Lock()
		s.inFlight--
		s.mu.Unlock()
	})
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

// respond answers a request. One that is refused since the workspace is not served
// here has no answer: the edge keeps it and sends it to the owner.
func (s *session) respond(ch topology.ChannelID, req uint64, err error, body frame.AnswerBody) {
	if err != nil {
		body = frame.AnswerBody{Kind: problem.KindOf(err), Detail: problem.Show(err), Channel: ch}
		if p, ok := errors.AsType[*problem.Error](err); ok {
			body.Field = p.Field
			body.RetryMS = uint64(max(p.RetryAfter.Milliseconds(), 0))
		}
		if body.Kind == problem.Moved {
			s.refuse(err) // with all that waits, so that nothing overtakes it
			return
		}
	}
	s.peer.send(frame.LaneOf(string(ch)), frame.Answer{Session: s.open.Session, Req: req, Body: body})
	s.peer.flush()
}

// How often a user's typing in a channel is told, and for how many channels that
// is remembered.
const (
	typingInterval = 3 * time.Second
	typedMax       = 32
)

// typing tells who follows the channel that the user types, if the user may: who
// follows a channel is in it.
func (s *session) typing(ch topology.ChannelID) {
	if s.followerFor(ch) == nil || !s.isLive() {
		return
	}
	if s.user.allowTyping(ch, s.g.deps.Now()) {
		s.g.deps.Bus.Publish(router.TypingTopic(ch), []byte(s.open.User))
	}
}

// allowTyping reports whether the user's typing is due to be told.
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
