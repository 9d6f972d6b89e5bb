package client

import (
	"context"
	"sync"
	"time"

	"parley/internal/sleep"
)

// A machine that dies sends no reset, so a stream pings a socket that is silent for too long. If the ping
// gets no response either, the stream opens another socket, and keeps the old one until that is ready.
const (
	// slowAck is how long a post waits for its ack before the ping.
	slowAck = 500 * time.Millisecond
	// activeSilence is how long a socket receives nothing before the ping, while its user is active.
	// Otherwise the heartbeat's pong must be overdue.
	activeSilence = 2500 * time.Millisecond
	idleSilence   = heartbeatInterval + time.Second
	// The pong timeout doubles whenever a pong is late, because the network or the edge is then only slow. It halves
	// after pongRecovery of prompt pongs.
	minPongTimeout = time.Second
	maxPongTimeout = 8 * time.Second
	pongRecovery   = time.Minute
	// silenceAttempts is the least number of attempts per round. A load balancer may still send one to the
	// dead machine.
	silenceAttempts = 3
	silencePoll     = 50 * time.Millisecond
)

// replace returns the target that follows the current one: once it has a socket, after a goaway or a
// silence or in a nearer region, or else when socketCtx is done.
func (s *Stream) replace(ctx, socketCtx context.Context, current dialTarget, greeted <-chan struct{}, goaways <-chan []byte) dialTarget {
	var due <-chan time.Time   // nil before the hello, which has a timeout of its own
	var nearer <-chan struct{} // likewise, because only a stream with cursors can resume elsewhere
	timer := time.NewTimer(activeSilence)
	defer timer.Stop()
	socket := current.socket
	for {
		threshold := activeSilence
		if s.idle.Load() {
			threshold = idleSilence
		}
		timer.Reset(threshold - socket.conn.silence())
		var next dialTarget
		select {
		case raw := <-goaways:
			socket.avoid()
			return s.handleGoaway(ctx, socketCtx, current.index, raw)
		case <-socketCtx.Done():
			if len(goaways) == 0 {
				return dialTarget{index: current.index + 1}
			}
		case <-greeted:
			greeted, due, nearer = nil, timer.C, socket.nearerFound
		case <-nearer:
			nearer = socket.to.endpoints.nearerFound()
			next = dialNearer(socketCtx, current)
		case <-due:
			if socket.conn.silence() >= threshold {
				next = s.probe(socketCtx, current)
			}
		case <-s.ackOverdue:
			if due != nil {
				next = s.probe(socketCtx, current)
			}
		}
		if next.socket != nil {
			return next
		}
	}
}

// dialNearer opens a socket to the endpoint that the client has come to prefer. If that fails, the current one stays.
func dialNearer(ctx context.Context, current dialTarget) dialTarget {
	at := current.socket.to
	nearest, _ := at.endpoints.first()
	if nearest == at.endpoint {
		return dialTarget{}
	}
	next := dialHedged(ctx, []route{{at.Client, nearest}})
	next.index = current.index
	return next
}

// probe pings the current socket, and opens another if that gets no response.
func (s *Stream) probe(ctx context.Context, current dialTarget) dialTarget {
	began, silent := time.Now(), current.socket.conn.watchSilence()
	if answersPing(ctx, current.socket, silent, s.pongTimeout) {
		if time.Since(began) >= s.pongTimeout/4 {
			s.promptSince = time.Now()
		} else if time.Since(s.promptSince) > pongRecovery {
			s.pongTimeout, s.promptSince = max(s.pongTimeout/2, minPongTimeout), time.Now()
		}
		return dialTarget{}
	}
	next := s.dialWhileSilent(ctx, current, silent)
	if next.socket == nil && ctx.Err() == nil {
		s.pongTimeout, s.promptSince = min(2*s.pongTimeout, maxPongTimeout), time.Now()
	}
	return next
}

// answersPing reports whether the socket receives anything within the timeout. It is also true if the
// reader is busy, or if ctx is done.
func answersPing(ctx context.Context, socket *Socket, silent func() bool, timeout time.Duration) bool {
	began := time.Now()
	go socket.ping() // it may block behind a post; closing the socket ends it
	for sleep.For(ctx, silencePoll) == nil && silent() {
		if time.Since(began) >= timeout {
			return false
		}
	}
	return true
}

// dialWhileSilent opens another socket. It gives up if the current one receives data or closes.
func (s *Stream) dialWhileSilent(socketCtx context.Context, current dialTarget, silent func() bool) dialTarget {
	ctx, cancel := context.WithCancel(socketCtx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		for silent() {
			if sleep.For(ctx, silencePoll) != nil {
				return
			}
		}
	})
	old := current.socket.to
	current.socket.avoid()
	next := s.dialOthers(ctx, ctx, current.index, silenceAttempts)
	cancel()
	watcher.Wait()
	switch {
	case next.socket == nil:
	case !silent():
		_ = next.socket.Close() // the old one works
	default:
		next.socket.to.endpoints.prefer(next.socket.to.endpoint)
		old.endpoints.abandon(old.endpoint)
		return next
	}
	if socketCtx.Err() == nil {
		old.endpoints.prefer(old.endpoint)
	}
	return dialTarget{failed: next.failed}
}
