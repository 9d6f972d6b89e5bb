package failover

import (
	"math"
	"time"

	"parley/internal/wire/cellapi"
)

// The adaptive timeout of a primary that does not respond; see Config.Adaptive.
const (
	// minTimeout exceeds pollTimeout and the timeout of a cell's heartbeat, so that neither a lost request
	// nor a stall of the observers causes a failover.
	minTimeout = 2500 * time.Millisecond
	// The timeout grows by these multiples of the latency that the standby and the leader have measured.
	lagFactor, pollFactor = 10, 3
	// pollHalfLife is how quickly a slow poll stops counting.
	pollHalfLife = 15 * time.Second
	// adaptiveLeaderGrace is newLeaderGrace for the adaptive timeout.
	adaptiveLeaderGrace = time.Second
)

// peakLatency is the highest recent latency. It decays with pollHalfLife.
type peakLatency struct {
	latency time.Duration
	seen    time.Time
}

func (p peakLatency) at(now time.Time) time.Duration {
	return time.Duration(float64(p.latency) * math.Exp2(-float64(now.Sub(p.seen))/float64(pollHalfLife)))
}

func (p peakLatency) with(latency time.Duration, now time.Time) peakLatency {
	return peakLatency{max(latency, p.at(now)), now}
}

// timeRequest records the outcome of a poll. The caller has not updated the other fields yet.
func (h Health) timeRequest(began, now time.Time, responded bool) Health {
	switch {
	case responded && h.Up(): // any other poll may include a handshake or a restart
		h.slowestPoll = h.slowestPoll.with(now.Sub(began), now)
	case responded:
		h.silentSince = time.Time{}
	case h.silentSince.IsZero(): // a poll that outlasts its timeout shows a stall of this process
		h.silentSince = now.Add(-min(now.Sub(began), pollTimeout))
	}
	return h
}

// hasTimedOut reports whether a primary has responded to neither the leader nor a standby's cell for its
// adaptive timeout. A primary that reports a failed write probe may only be overloaded, and does not count.
func hasTimedOut(primary Health, seenByStandby cellapi.PartnerLag, now time.Time) bool {
	if primary.silentSince.IsZero() {
		return false
	}
	lag := time.Duration(seenByStandby.LagUS) * time.Microsecond
	timeout := minTimeout + lagFactor*lag + pollFactor*primary.slowestPoll.at(primary.silentSince)
	own := timeout
	if primary.At.IsZero() {
		own = adaptiveLeaderGrace
	}
	return now.Sub(primary.silentSince) >= own && seenByStandby.FailingUS >= timeout.Microseconds()
}
