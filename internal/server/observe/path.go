package observe

import (
	"context"
	"math"
	"sync"
	"time"

	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

const (
	// ProbeInterval is the mean time between two probes of a gateway that responds quickly. It varies, so that the probes
	// cannot all fall between regular stalls.
	ProbeInterval    = 500 * time.Millisecond
	minProbeInterval = 400 * time.Millisecond
	// ProbeTimeout limits a probe, including a handshake between continents.
	ProbeTimeout = 3 * time.Second
	// After a slow probe, closeInterval applies for closeFor, so that the probes cover most of each further stall.
	closeInterval, closeFor = 100 * time.Millisecond, 5 * time.Second
	// maxStall is the most that one wait counts, so that a single stall or a restart never makes a path slow.
	maxStall = 1500 * time.Millisecond
	// A path may exceed its usual round trip by this multiple of it, which covers a retransmission or a handshake.
	roundTripsAllowed = 3
	// The usual round trip falls at once, but approaches a longer one over this many calls, which take about an hour.
	usualCalls = 7200
	// The half-lives say how quickly packets and posts stop counting.
	packetHalfLife, postHalfLife = 8 * time.Second, 4 * time.Second
	// minPackets is how many packets a loss rate needs.
	minPackets = 25
)

// Path measures one caller's consecutive calls to a gateway. The zero value is ready to use.
type Path struct {
	slow, lossy Meter

	mu       sync.Mutex
	waiting  time.Time // when the first call without a response was due; zero if there is none
	called   time.Time // when that call began
	usual    time.Duration
	lastSlow time.Time

	sent, returned, posts ratio
}

// Begin records that a call is due. Counting from that time, and not from its start, includes the caller's own stalls.
func (p *Path) Begin(due time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting.IsZero() {
		p.waiting, p.called = due, time.Now()
	}
}

// Responded records a response. write is the time that the gateway has reported for its write.
func (p *Path) Responded(now time.Time, write time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	took := now.Sub(p.waiting)
	if roundTrip := max(min(took-write, maxStall), time.Microsecond); p.usual == 0 || roundTrip < p.usual {
		p.usual = roundTrip
	} else {
		p.usual += (roundTrip - p.usual) / usualCalls
	}
	if p.waiting = (time.Time{}); p.isSlow(took) || write >= SlowAfter {
		p.slow.Add(now, took, min(took, maxStall))
		p.lastSlow = now
	}
}

func (p *Path) isSlow(took time.Duration) bool { return took >= SlowAfter+roundTripsAllowed*p.usual }

// CountPackets records both ends' totals on the path's current connection. Each end's Sent must be older than the other's Received,
// so that a packet in flight does not count as lost.
func (p *Path) CountPackets(now time.Time, own, gateway cellapi.Packets) {
	p.mu.Lock()
	defer p.mu.Unlock()
	lostOwn := p.sent.update(now, packetHalfLife, own.Sent, gateway.Received)
	if lostReturned := p.returned.update(now, packetHalfLife, gateway.Sent, own.Received); lostOwn || lostReturned {
		p.lossy.Add(now, 0, ProbeInterval)
	}
}

// CountPost records a post to which the gateway has responded.
func (p *Path) CountPost(now time.Time, slow bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.posts.decay(now, postHalfLife)
	if p.posts.all++; slow {
		p.posts.bad++
	}
}

// countUnanswered counts the packets of a failed probe as lost, because its connection and its totals are discarded.
func (p *Path) countUnanswered() {
	const transmissions = 5
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent.all, p.sent.bad = p.sent.all+transmissions, p.sent.bad+transmissions
}

// Report returns the observations at a time, including a call that is waiting.
func (p *Path) Report(now time.Time, to cellapi.GatewayRef) cellapi.PathReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.posts.decay(now, postHalfLife)
	r := cellapi.PathReport{
		To: to, Slow: p.slow.Read(now), Loss: p.sent.share(minPackets), ReturnLoss: p.returned.share(minPackets), Lossy: p.lossy.Read(now),
		Posts: cellapi.Posts{All: int(math.Round(p.posts.all)), Slow: int(math.Round(p.posts.bad))},
	}
	if took := now.Sub(p.waiting); !p.waiting.IsZero() && p.isSlow(took) {
		r.Failing, r.Slow = max(now.Sub(p.called), 0), withOngoing(r.Slow, took, min(took, maxStall))
	}
	return r
}

// Run calls probe repeatedly until ctx is done. probe returns an error only if it gets no response.
func (p *Path) Run(ctx context.Context, probe func(context.Context) (write time.Duration, _ error)) {
	for due, n := time.Now(), 0.0; sleep.For(ctx, time.Until(due)) == nil; n++ {
		p.Begin(due)
		limited, cancel := context.WithTimeout(ctx, ProbeTimeout)
		write, err := probe(limited)
		cancel()
		_, jitter := math.Modf(n * math.Phi) // spreads evenly between 0 and 1
		now, interval := time.Now(), minProbeInterval+time.Duration(jitter*float64(2*(ProbeInterval-minProbeInterval)))
		if err == nil {
			if p.Responded(now, write); p.wasSlowSince(now.Add(-closeFor)) {
				interval = closeInterval
			}
		}
		if due = due.Add(interval); due.Before(now) {
			due = now
		}
	}
}

func (p *Path) wasSlowSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastSlow.After(t)
}
