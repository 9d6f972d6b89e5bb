package gateway

import (
	"context"
	"slices"
	"time"

	"parley/cell/chat/channel"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/frame"
)

const (
	// shortPostQueue replaces postsMax for a session that is behind. It lets a user's messages wait through a stall,
	// which keeps them in order.
	shortPostQueue = 16
	// A session is behind once its oldest post has waited for maxPostAge. The posts in a longer queue would time out at
	// the edge, and the cell would spend its capacity on them in vain.
	maxPostAge = cellapi.GatewayTimeout / 2
	// Once a link is behind by maxLinkDelay, a session may add backlogPostsPerS posts to that backlog, and as many in each
	// further second. More would let the sessions of one flood delay all others by seconds.
	maxLinkDelay, backlogPostsPerS = 500 * time.Millisecond, 4
	// burstTime is how long a session may post at any rate. It admits the posts that an edge has held during a failover.
	burstTime = 100 * time.Millisecond
)

// queuedPost is a post that a session has received.
type queuedPost struct {
	frame.Post

	arrived time.Time
	queued  time.Time // by Deps.Now
}

// post queues a client's message. A session's posts to one channel are committed in order, and
// those that arrive during a commit share the next one.
func (h *requestHandler) post(s *session, f frame.Post) {
	s.mu.Lock()
	if s.closed || !s.helloSent { // edges send requests only after Opened
		s.mu.Unlock()
		return
	}
	p := queuedPost{Post: f, arrived: time.Now(), queued: h.now()}
	if full, behind := s.checkWindow(p); full {
		s.mu.Unlock()
		if behind {
			h.admission.RecordTimeout(admission.Post, s.place.Workspace)
		}
		s.respondError(f.Channel, f.Req, errTooManyPosts())
		return
	}
	s.inFlight++
	busy := s.oldestPost(f.Channel) >= 0
	s.posts = append(s.posts, p)
	s.mu.Unlock()
	if !busy {
		h.start(sessionPost{p, s})
	}
}

// checkWindow reports whether the session has no room for another post, and whether that is because its stores or its
// link are behind. The caller must hold s.mu.
func (s *session) checkWindow(p queuedPost) (full, behind bool) {
	behind = len(s.posts) >= shortPostQueue && p.queued.Sub(s.posts[0].queued) > maxPostAge || s.outrunsLink(p.arrived)
	return behind || s.inFlight >= postsMax, behind
}

// backlogPosts counts a session's posts whose responses may still wait on the link.
type backlogPosts struct {
	first time.Time
	count int
}

// outrunsLink counts a post, and reports whether the session posts faster than its link carries the responses. All
// workspaces share the link, so committing more would delay their events too. The caller must hold s.mu.
func (s *session) outrunsLink(now time.Time) bool {
	var unsent time.Time
	if c := s.peer.conn.Load(); c != nil {
		unsent = c.UnsentSince()
	}
	if unsent.IsZero() {
		s.backlog = nil
		return false
	}
	if s.backlog == nil || unsent.After(s.backlog.first) {
		s.backlog = &backlogPosts{first: now}
	}
	s.backlog.count++
	posting := now.Sub(s.backlog.first)
	return now.Sub(unsent) > maxLinkDelay && posting > burstTime && float64(s.backlog.count) > backlogPostsPerS*(1+posting.Seconds())
}

func errTooManyPosts() error {
	return &problem.Error{Kind: problem.Exhausted, Msg: "too many posts are in flight on this connection", RetryAfter: time.Second}
}

// drainPosts processes f and then the session's later posts to the same channel. If the session
// closes, the current posts still complete, and the edge retries unacknowledged posts elsewhere.
func (h *requestHandler) drainPosts(ctx context.Context, s *session, f queuedPost) {
	for more := true; more; {
		finished := 1
		if !s.isClosed() {
			finished = h.submit(h.deadlines.next(ctx, requestTimeout), s, f)
		}
		f, more = s.finishPosts(f.Channel, finished)
	}
}

// finishPosts removes the n oldest posts to a channel and returns the next one, if there is one.
func (s *session) finishPosts(ch topology.ChannelID, n int) (next queuedPost, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight -= n
	s.posts = slices.DeleteFunc(s.posts, func(f queuedPost) bool {
		if f.Channel != ch {
			return false
		}
		n--
		return n >= 0
	})
	if len(s.posts) == 0 {
		s.posts = nil
	}
	i := s.oldestPost(ch)
	if i < 0 {
		return queuedPost{}, false
	}
	return s.posts[i], true
}

// oldestPost returns the index in s.posts of the first post to a channel, or -1. The caller must hold
// s.mu.
func (s *session) oldestPost(ch topology.ChannelID) int {
	return slices.IndexFunc(s.posts, func(f queuedPost) bool { return f.Channel == ch })
}

// postsBehind returns the posts to a channel that follow the oldest one, unless the session has closed.
func (s *session) postsBehind(ch topology.ChannelID) (later []queuedPost) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.posts[s.oldestPost(ch)+1:] {
		if f.Channel == ch && !s.closed {
			later = append(later, f)
		}
	}
	return later
}

// movedRetryDelay is the delay before retrying a request that was rejected during a move that was
// then aborted.
const movedRetryDelay = 5 * time.Millisecond

// attemptedPost is a post that was sent to its channel server or refused.
type attemptedPost struct {
	channel.PostResult

	req uint64
}

// submit commits the session's oldest post to a channel together with those that can join it, and returns the
// number of posts that it has responded to.
func (h *requestHandler) submit(ctx context.Context, s *session, oldest queuedPost) (responded int) {
	var single [1]attemptedPost // the usual case needs no allocation
	results := h.commit(ctx, s, oldest, single[:0])
	for problem.Is(results[0].Err, problem.Moved) && s.servedAfterCutover(ctx) && sleep.For(ctx, movedRetryDelay) == nil { // retrying here preserves the order of the session's posts
		oldest.arrived = time.Time{}
		results = h.commit(ctx, s, oldest, single[:0])
	}
	for i := range results {
		r := &results[i]
		if i > 0 && problem.Is(r.Err, problem.Moved) {
			break // it is the oldest of the next call
		}
		h.respond(s, oldest.Channel, r.req, &r.PostResult)
		responded++
	}
	s.peer.flush()
	return responded
}

// respond queues the response to a post. The caller must flush the link.
func (h *requestHandler) respond(s *session, ch topology.ChannelID, req uint64, r *channel.PostResult) {
	if r.Err == nil {
		h.hints.changed(s.channelRef(ch)) // beacons report all changes, but up to a second later
	}
	body := frame.AnswerBody{Channel: ch, Message: r.Change.ID, TS: r.Change.TS, Seq: r.Change.Seq, Rev: r.Change.Rev}
	s.queueResponse(frame.LaneOf(string(ch)), ch, req, s.hideChannel(ch, r.Err), body)
	h.posts.Inc()
}

// commit waits for the oldest post's turn, adds the later ones that need not wait, and sends them to their channel
// server. It appends their results to out.
func (h *requestHandler) commit(ctx context.Context, s *session, oldest queuedPost, out []attemptedPost) []attemptedPost {
	first := s.postOf(oldest)
	first.Trace = h.tracer.Join("gateway", oldest.Trace)
	ticket, err := h.admission.Admit(ctx, admission.Post, s.admissionOf(oldest))
	if err != nil {
		first.Trace.End(err)
		return append(out, attemptedPost{channel.PostResult{Err: err}, oldest.Req})
	}
	defer ticket.Done(len(oldest.Text))
	h.postsInFlight.Add(1)
	defer h.postsInFlight.Add(-1)
	if later := s.postsBehind(oldest.Channel); len(later) > 0 && oldest.canBatch() && h.servers.CanBatch(first.Channel) {
		if ps, tickets := h.admitBehind(s, later); len(ps) > 0 {
			results := h.servers.PostAll(ctx, slices.Insert(ps, 0, first))
			out = append(out, attemptedPost{results[0], oldest.Req})
			for i, t := range tickets {
				t.Done(len(later[i].Text))
				out = append(out, attemptedPost{results[1+i], later[i].Req})
			}
			return out
		}
	}
	done, err := h.servers.Post(ctx, first)
	first.Trace.End(err)
	return append(out, attemptedPost{channel.PostResult{Change: done, Err: err}, oldest.Req})
}

// admitBehind admits posts until one would have to wait.
func (h *requestHandler) admitBehind(s *session, later []queuedPost) (ps []channel.Post, tickets []admission.Ticket) {
	for _, f := range later {
		if !f.canBatch() {
			break
		}
		ticket, ok := h.admission.TryAdmit(admission.Post, s.admissionOf(f))
		if !ok {
			break
		}
		ps, tickets = append(ps, s.postOf(f)), append(tickets, ticket)
	}
	return ps, tickets
}

// canBatch reports whether the post is safe to retry and needs no spans of its own.
func (f *queuedPost) canBatch() bool { return f.Key != "" && f.Trace == "" }

func (s *session) channelRef(ch topology.ChannelID) topology.ChannelRef {
	return topology.ChannelRef{Place: s.place, Channel: ch}
}

func (s *session) postOf(f queuedPost) channel.Post {
	return channel.Post{Channel: s.channelRef(f.Channel), Author: s.open.User, Root: f.ThreadRoot, Text: f.Text, Key: f.Key}
}

func (s *session) admissionOf(f queuedPost) admission.Request {
	return admission.Request{Workspace: s.place.Workspace, User: s.open.User, Bytes: len(f.Text), Arrived: f.arrived}
}
