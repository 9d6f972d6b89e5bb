// Package link carries frames between an edge and a gateway. A link is one QUIC connection with a
// control lane and frame.Lanes channel lanes. Each lane is a separate ordered stream, so a stalled
// lane does not block the others. If the gateway is in the edge's process (network.InProcess), the
// streams are pipes in memory.
//
// Throughput comes from batching: all frames buffered on a lane are sent in one stream write, and
// all frames available to a lane's reader are delivered in one call. Gather computes how long to
// wait for a larger batch. No quic-go types are exposed outside this package.
//
// The tests refer to these invariants by number:
//
//	I1 Frames on a lane arrive exactly once and in Send order, or the link is closed.
//	I2 Send and Flush never block. If the peer stops reading a lane, the link closes
//	   once LaneBytesMax bytes are buffered.
//	I3 A stalled lane does not delay other lanes.
//	I4 Closed is called once, after the last Frames call has returned.
//	I5 If a peer in another process stops responding, the link closes within DeadAfter, even if the
//	   peer's kernel or QUIC stack still acknowledges packets.
//	I6 If the path drops full-size packets, the link closes instead of stalling a
//	   lane, even if small packets still arrive.
package link

import (
	"crypto/tls"
	"time"

	"github.com/quic-go/quic-go"

	"parley/internal/transport/pathmtu"
	"parley/internal/wire/frame"
)

// ALPN is the protocol name in the TLS handshake, which rejects peers that offer no matching name.
// frame.Version is checked afterwards, in Hello.
const ALPN = "parley-link/1+traces+moving+presence+hints+threads"

// alpnUnsupported is the name that all releases before 0.3.0 offer. TLS accepts it only so that checkALPN
// can refuse such a peer with an error that gives the remedy.
const alpnUnsupported = "parley-link/1"

// Limits of a link.
const (
	// LaneBytesMax limits the bytes buffered for writing on one lane. It covers an 80 ms stall
	// during a 100 MB/s burst. A peer that falls further behind should use catch-up instead.
	LaneBytesMax = 8 << 20
	// streamWindowBytes and connWindowBytes are the flow control windows. The connection window
	// covers all lane windows (17 × 1 MiB) plus headroom, so stalled lanes cannot exhaust it and
	// block healthy ones. A lane transfers one window per round trip, which is 10 MB/s between
	// continents.
	streamWindowBytes = 1 << 20
	connWindowBytes   = 24 << 20
	// idleTimeout closes a link that receives no packets.
	idleTimeout = 6 * time.Second
	// handshakeTimeout limits connection setup, up to and including Welcome.
	handshakeTimeout = 10 * time.Second
	// lingerTimeout is how long the socket of a dialed link stays open after the link closes.
	lingerTimeout = 200 * time.Millisecond
	// PingEvery is the interval between application-level pings on the control lane.
	PingEvery = 250 * time.Millisecond
	// DeadAfter is the base timeout for pongs. It is extended by rttMultiplier times the highest
	// recent round-trip time, up to maxPongTimeout, to tolerate distant or overloaded peers.
	DeadAfter      = time.Second
	rttMultiplier  = 4
	maxPongTimeout = 4 * time.Second
	// burstFrames on the control lane, of which each pong discounts an eighth, also extend the timeout to maxPongTimeout.
	// Many sessions are opening then, which saturates the peer, and a new link would have to open them all again.
	burstFrames = 250
	// minReadBytes and readBytes are the initial and full size of a lane's read buffer, so a quiet
	// lane uses little memory. The buffer grows further only to fit a larger frame.
	minReadBytes = 2 << 10
	readBytes    = 32 << 10
	// directWriteBytesMax is the most that flushes copy directly into a stream before the lane's writer goroutine takes
	// a turn. Only its blocking write reveals congestion; QUIC would otherwise buffer a whole flow control window.
	directWriteBytesMax = 16 << 10
	// keepBytesMax is the size of the largest write buffer that a lane keeps for reuse.
	keepBytesMax = 256 << 10
	lanes        = frame.Lanes + 1
)

// Handler receives a link's frames. Its methods are called from the link's goroutines.
type Handler interface {
	// Frames receives, in order, the frames from one read on a lane. Each lane has its own
	// goroutine, so calls for different lanes are concurrent. Frames must not block, because that
	// stalls the lane's reader. The slice is reused after the call, but the handler may retain the
	// frames and their payloads. Pings and pongs are filtered out.
	Frames(c *Conn, lane int, fs []frame.Frame)
	// Closed is called once with the reason that the link closed. Frames is not called afterwards.
	Closed(c *Conn, err error)
}

// ResetKey is a QUIC stateless reset key. It lets a restarted node notify peers immediately that
// their old links are invalid. It must be secret and stable across restarts.
type ResetKey [32]byte

// Liveness configures failure detection. Zero fields use the defaults. Shorter values detect a
// crash sooner but may mistake an overloaded host for a crashed one.
type Liveness struct {
	PingEvery time.Duration // default PingEvery; 50 ms … 10 s
	DeadAfter time.Duration // default DeadAfter; must exceed PingEvery
}

func (l Liveness) withDefaults() Liveness {
	if l.PingEvery <= 0 {
		l.PingEvery = PingEvery
	}
	if l.DeadAfter <= l.PingEvery {
		l.DeadAfter = max(DeadAfter, 2*l.PingEvery)
	}
	return l
}

func quicConfig() *quic.Config {
	return pathmtu.Limit(&quic.Config{
		HandshakeIdleTimeout:           handshakeTimeout / 2,
		MaxIdleTimeout:                 idleTimeout,
		KeepAlivePeriod:                idleTimeout / 3,
		InitialStreamReceiveWindow:     streamWindowBytes,
		MaxStreamReceiveWindow:         streamWindowBytes,
		InitialConnectionReceiveWindow: connWindowBytes,
		MaxConnectionReceiveWindow:     connWindowBytes,
		MaxIncomingStreams:             lanes,
		MaxIncomingUniStreams:          -1,
		Allow0RTT:                      false, // 0-RTT can be replayed
	})
}

// withALPN returns a copy of c configured for the link protocol.
func withALPN(c *tls.Config) *tls.Config {
	c = c.Clone()
	c.NextProtos = []string{ALPN, alpnUnsupported}
	c.MinVersion = tls.VersionTLS13
	return c
}

// checkALPN refuses a peer that runs a release before 0.3.0. role is the peer's role.
func checkALPN(q transport, role string) error {
	if q.tlsState().NegotiatedProtocol != ALPN {
		return errorf(ErrVersion, "the %s runs a release that is no longer supported; upgrade to 0.3.0 first", role)
	}
	return nil
}

func resetKey(k *ResetKey) *quic.StatelessResetKey {
	if k == nil {
		return nil
	}
	q := quic.StatelessResetKey(*k)
	return &q
}
