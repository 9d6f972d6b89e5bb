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
	// A socket's pong timeout doubles whenever a pong is late, because the network is then only slow.
	minPongTimeout = time.Second
	maxPongTimeout = 8 * time.Second
	// silenceAttempts is the least number of attempts per round. A load balancer may still send one to the
	// dead machine.
	silenceAttempts = 3
	silencePoll     = 50 * time.Millisecond
)

// replace returns the target that follows the current one: once it has a socket, after a goaway or a
// silence, or else when socketCtx is done.
func (s *Stream) replace(ctx, socketCtx context.Context, current dialTarget, greeted <-chan struct{}, goaways <-chan []byte) dialTarget {
	var due <-chan time.Time // nil before the hello, which has a timeout of its own
	timer := time.NewTimer(activeSilence)
	defer timer.Stop()
	for socket, timeout := current.socket, minPongTimeout; ; {
		threshold := activeSilence
		if s.idle.Load() {
			threshold = idleSilence
		}
		timer.Reset(threshold - socket.conn.silence())
		select {
		case raw := <-goaways:
			socket.conn.avoid()
			return s.handleGoaway(ctx, socketCtx, current.index, raw)
		case <-socketCtx.Done():
			if len(goaways) == 0 {
				return dialTarget{index: current.index + 1}
			}
			continue
		case <-greeted:
			greeted, due = nil, timer.C
			continue
		case <-due:
			if socket.conn.silence() < threshold {
				continue
			}
		case <-s.ackOverdue:
		}
		silent := socket.conn.watchSilence()
		if due == nil || answersPing(socketCtx, socket, silent, timeout) {
			continue
		}
		if next := s.dialWhileSilent(socketCtx, current, silent); next.socket != nil {
			return next
		}
		timeout = min(2*timeout, maxPongTimeout)
	}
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
	current.socket.conn.avoid()
	next := s.dialOthers(ctx, ctx, current.index, max(len(s.edges), silenceAttempts))
	cancel()
	watcher.Wait()
	if next.socket != nil && !silent() {
		_ = next.socket.Close() // the old one works
		return dialTarget{}
	}
	return next
}
