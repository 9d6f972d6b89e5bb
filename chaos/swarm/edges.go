package swarm

import (
	"context"
	"slices"
	"strings"
	"sync"

	"parley/client"
)

// edgeSelector sends a user's HTTP requests to the edge that its socket uses. When the socket leaves an
// edge, the requests to it are canceled, because an edge that has lost power would let them time out.
type edgeSelector struct {
	urls    []string
	clients []*client.Client

	mu      sync.Mutex
	current int
	last    int                         // the edge of the latest socket
	pending map[*context.CancelFunc]int // the edge of each request
}

func (s *edgeSelector) index(url string) int {
	return max(slices.IndexFunc(s.urls, func(u string) bool { return strings.TrimSuffix(u, "/") == url }), 0)
}

// opened records that the user's socket is at an edge.
func (s *edgeSelector) opened(url string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = s.index(url)
	s.last = s.current
}

func (s *edgeSelector) lastOpened() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// closed records that the user's socket has closed.
func (s *edgeSelector) closed() { s.leave(s.lastOpened()) }

// leave cancels the requests to an edge, unless there is no other.
func (s *edgeSelector) leave(edge int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == edge {
		s.current = (edge + 1) % len(s.clients)
	}
	for cancel, at := range s.pending {
		if at == edge && len(s.clients) > 1 {
			(*cancel)()
		}
	}
}

func (s *edgeSelector) selected() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// request is an API call.
type request[T any] func(context.Context, *client.Client) (T, error)

// sendOnce sends a request to the edge that is offset positions after the selected one.
func sendOnce[T any](ctx context.Context, s *edgeSelector, offset int, send request[T]) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	edge := (s.current + offset) % len(s.clients)
	s.pending[&cancel] = edge
	s.mu.Unlock()
	defer func() {
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.pending, &cancel)
	}()
	return send(ctx, s.clients[edge])
}

// withFailover retries transient failures on each edge in turn until ctx ends, so that a request has
// as long to succeed as a post. The client backs off within each call.
func withFailover[T any](ctx context.Context, s *edgeSelector, send request[T]) (out T, retried bool, err error) {
	for offset := 0; ; retried = true {
		before := s.selected()
		if out, err = sendOnce(ctx, s, offset, send); err == nil || ctx.Err() != nil || !isTransient(err) {
			return out, retried, err
		}
		if offset++; s.selected() != before {
			offset = 0
		}
	}
}
