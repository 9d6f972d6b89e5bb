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
	// lossHalfLife is how quickly packets stop counting, and minPackets how many a loss rate needs.
	lossHalfLife, minPackets = 15 * time.Second, 40
)

// Path measures one caller's consecutive calls to a gateway. The zero value is ready to use.
type Path struct {
	slow Meter

	mu       sync.Mutex
	waiting  time.Time // when the first call without a response was due; zero if there is none
	called   time.Time // when that call began
	usual    time.Duration
	lastSlow time.Time

	counted          time.Time // when sent and lost were updated
	sent, lost       float64   // decay with lossHalfLife
	hasSent, hasLost uint64    // the connection's totals at that time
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

// CountPackets records the totals of the path's current connection.
func (p *Path) CountPackets(now time.Time, sent, lost uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if sent < p.hasSent { // a new connection
		p.hasSent, p.hasLost = 0, 0
	}
	decay := math.Exp2(-float64(now.Sub(p.counted)) / float64(lossHalfLife))
	p.sent = p.sent*decay + float64(sent-p.hasSent)
	p.lost = max(p.lost*decay+float64(lost)-float64(p.hasLost), 0) // a packet that arrives late stops counting as lost
	p.counted, p.hasSent, p.hasLost = now, sent, lost
}

// countUnanswered counts the packets of a failed probe as lost, because its connection and its totals are discarded.
func (p *Path) countUnanswered() {
	const transmissions = 5
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent, p.lost = p.sent+transmissions, p.lost+transmissions
}

// Report returns the observations at a time, including a call that is waiting.
func (p *Path) Report(now time.Time, to cellapi.GatewayRef) cellapi.PathReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := cellapi.PathReport{To: to, Slow: p.slow.Read(now)}
	if took := now.Sub(p.waiting); !p.waiting.IsZero() && p.isSlow(took) {
		r.Failing, r.Slow = max(now.Sub(p.called), 0), withOngoing(r.Slow, took, min(took, maxStall))
	}
	if p.sent >= minPackets {
		r.Loss = min(math.Round(100*p.lost/p.sent)/100, 1)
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
