package gateway

import (
	"context"
	"slices"
	"sync"

	"parley/cell/chat/channel"
	"parley/internal/admission"
	"parley/internal/problem"
)

// sessionPost is a session's oldest post to a channel.
type sessionPost struct {
	queuedPost

	session *session
}

// startingPosts holds the posts of all sessions that wait for the goroutine of runGroup to start. On an idle process
// that is a single post. The busier the process, the more posts share the goroutine, the commit and the link's write.
type startingPosts struct {
	mu    sync.Mutex
	posts []sessionPost // bounded by postsMax for each session
}

// start processes p and then the session's later posts to the same channel, without blocking.
func (h *requestHandler) start(p sessionPost) {
	if !p.canBatch() || !h.servers.CanBatch(p.session.channelRef(p.Channel)) {
		h.startAlone(p)
		return
	}
	h.starting.mu.Lock()
	h.starting.posts = append(h.starting.posts, p)
	first := len(h.starting.posts) == 1
	h.starting.mu.Unlock()
	if first {
		h.tasks.Go(h.runGroup)
	}
}

func (h *requestHandler) startAlone(p sessionPost) {
	h.tasks.Go(func(ctx context.Context) { h.drainPosts(ctx, p.session, p.queuedPost) })
}

// runGroup commits the starting posts. It leaves those to drainPosts that must wait for admission or need a retry.
func (h *requestHandler) runGroup(ctx context.Context) {
	h.starting.mu.Lock()
	group := h.starting.posts
	h.starting.posts = nil
	h.starting.mu.Unlock()
	if len(group) == 1 {
		h.drainPosts(ctx, group[0].session, group[0].queuedPost)
		return
	}
	group, tickets := h.admitGroup(group)
	posts := make([]channel.Post, len(group))
	for i := range group {
		posts[i] = group[i].session.postOf(group[i].queuedPost)
	}
	h.postsInFlight.Add(int64(len(group)))
	h.servers.PostEach(h.deadlines.next(ctx, requestTimeout), posts, func(results []channel.IndexedResult) {
		h.postsInFlight.Add(-int64(len(results)))
		var peers []*peer
		for i := range results {
			r := &results[i]
			p := &group[r.Index]
			tickets[r.Index].Done(len(p.Text))
			h.finishGrouped(p, &r.PostResult)
			if !slices.Contains(peers, p.session.peer) {
				peers = append(peers, p.session.peer)
			}
		}
		for _, p := range peers {
			p.flush()
		}
	})
}

// admitGroup returns the posts that are admitted at once, and starts the others alone. Those include a post with
// others behind it, which can share its commit.
func (h *requestHandler) admitGroup(group []sessionPost) (admitted []sessionPost, tickets []admission.Ticket) {
	admitted, tickets = group[:0], make([]admission.Ticket, 0, len(group))
	for _, p := range group {
		if s := p.session; !s.isClosed() && len(s.postsBehind(p.Channel)) == 0 {
			if ticket, ok := h.admission.TryAdmit(admission.Post, s.admissionOf(p.queuedPost)); ok {
				admitted, tickets = append(admitted, p), append(tickets, ticket)
				continue
			}
		}
		h.startAlone(p)
	}
	return admitted, tickets
}

// finishGrouped queues the response to a post, and starts the session's next one to that channel.
func (h *requestHandler) finishGrouped(p *sessionPost, r *channel.PostResult) {
	if problem.Is(r.Err, problem.Moved) { // submit waits for the outcome of the cutover
		h.startAlone(*p)
		return
	}
	h.respond(p.session, p.Channel, p.Req, r)
	if next, more := p.session.finishPosts(p.Channel, 1); more {
		h.startAlone(sessionPost{next, p.session})
	}
}
