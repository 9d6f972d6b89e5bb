package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"parley/internal/sleep"
)

// The ranges from which stalls are drawn.
const (
	minStall, maxStall           = 300 * time.Millisecond, 2 * time.Second
	minStallShare, maxStallShare = 0.4, 0.9
	// stallJitter is the fraction by which a stall or a gap may differ from the typical one.
	stallJitter = 0.3
)

// Stalls is a random, irregular series of stalls.
type Stalls struct {
	typical time.Duration
	share   float64 // of the time
	random  *rand.Rand
}

// NewStalls draws the typical length of the stalls and their share of the time. The same seed gives the same series.
func NewStalls(seed uint64) *Stalls {
	s := &Stalls{random: rand.New(rand.NewPCG(seed, 0))}
	s.typical = minStall + time.Duration(s.random.Int64N(int64(maxStall-minStall)))
	s.share = minStallShare + s.random.Float64()*(maxStallShare-minStallShare)
	return s
}

func (s *Stalls) String() string {
	return fmt.Sprintf("stalls of about %.1f s for %.0f %% of the time", s.typical.Seconds(), 100*s.share)
}

// Run calls stall and resume in turn, until ctx is done or one of them fails. Its last call is always resume.
func (s *Stalls) Run(ctx context.Context, stall, resume func() error) error {
	for ctx.Err() == nil {
		length := min(max(s.jitter(float64(s.typical)), minStall), maxStall)
		gap := s.jitter(float64(length) * (1 - s.share) / s.share)
		err := stall()
		if err == nil {
			_ = sleep.For(ctx, length) // the loop ends with ctx
		}
		if err := errors.Join(err, resume()); err != nil {
			return err
		}
		_ = sleep.For(ctx, gap) // likewise
	}
	return nil
}

func (s *Stalls) jitter(ns float64) time.Duration {
	return time.Duration(ns * (1 + stallJitter*(2*s.random.Float64()-1)))
}
