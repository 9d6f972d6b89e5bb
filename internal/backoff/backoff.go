// Package backoff computes exponential retry delays with jitter. The jitter keeps callers that failed
// together from retrying together. To honor a server's Retry-After, wait for the larger of the two.
package backoff

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"time"

	"parley/internal/sleep"
)

const (
	defaultFactor = 2
	defaultJitter = 0.25
	// noMax is the limit of a Policy without Max. It leaves room for jitter within a time.Duration.
	noMax = 100 * 365 * 24 * time.Hour
)

// Policy describes a sequence of delays. Exact and After are deterministic, for pure planners, state
// machines and growing timeouts.
type Policy struct {
	// First is the delay before the first retry.
	First time.Duration
	// Max limits every delay, including its jitter. Leave it zero only if the attempts are limited.
	Max time.Duration
	// Factor is the ratio between consecutive delays. The default is 2.
	Factor float64
	// Jitter is the largest deviation from the exact delay, as a fraction of it up to 1. The default is 0.25.
	Jitter float64
}

// Delay returns the delay after n earlier retries, with jitter.
func (p Policy) Delay(n int) time.Duration { return p.addJitter(p.Exact(n)) }

// Exact returns the delay after n earlier retries, without jitter.
func (p Policy) Exact(n int) time.Duration {
	return p.scale(p.First, math.Pow(cmp.Or(p.Factor, defaultFactor), float64(max(n, 0))))
}

// After returns the delay that follows previous, without jitter. It returns the first one for zero.
func (p Policy) After(previous time.Duration) time.Duration {
	return max(p.scale(p.First, 1), p.scale(previous, cmp.Or(p.Factor, defaultFactor)))
}

// scale multiplies d by factor, up to the policy's limit.
func (p Policy) scale(d time.Duration, factor float64) time.Duration {
	if d <= 0 {
		return 0 // factor may be infinite
	}
	return time.Duration(min(float64(d)*factor, float64(cmp.Or(p.Max, noMax))))
}

// addJitter returns a uniformly distributed delay around d. It narrows the range at Max instead of
// clamping the result, so that the delays stay spread during a long outage.
func (p Policy) addJitter(d time.Duration) time.Duration {
	jitter := cmp.Or(p.Jitter, defaultJitter)
	lo, hi := p.scale(d, 1-jitter), p.scale(d, 1+jitter)
	return lo + rand.N(hi-lo+1)
}

// Backoff holds the position of one retry loop in its Policy. It is not safe for concurrent use.
type Backoff struct {
	Policy

	previous time.Duration // without jitter; zero before the first retry
}

// New returns a Backoff whose delays double from first up to limit, with the default jitter.
func New(first, limit time.Duration) Backoff {
	return Backoff{Policy: Policy{First: first, Max: limit}}
}

// Next returns the next delay, with jitter.
func (b *Backoff) Next() time.Duration {
	b.previous = b.After(b.previous)
	return b.addJitter(b.previous)
}

// Sleep sleeps for the next delay. It returns ctx.Err() if ctx is done first.
func (b *Backoff) Sleep(ctx context.Context) error { return sleep.For(ctx, b.Next()) }

// Reset starts again at the first delay.
func (b *Backoff) Reset() { b.previous = 0 }
