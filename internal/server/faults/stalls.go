package faults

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
	typical, shortest, longest time.Duration
	share                      float64 // of the time
	random                     *rand.Rand
}

// NewStalls draws the typical length of the stalls and their share of the time. The same seed gives the same series.
func NewStalls(seed uint64) *Stalls {
	s := &Stalls{shortest: minStall, longest: maxStall, random: rand.New(rand.NewPCG(seed, 0))}
	s.typical = minStall + time.Duration(s.random.Int64N(int64(maxStall-minStall)))
	s.share = minStallShare + s.random.Float64()*(maxStallShare-minStallShare)
	return s
}

// stallsOf returns the stalls of a fault.
func stallsOf(f Fault) *Stalls {
	return &Stalls{typical: f.Stall, longest: MaxStall, share: float64(f.Percent) / 100, random: rand.New(rand.NewPCG(rand.Uint64(), 0))}
}

// Strength returns the Stall and the Percent of a fault with such stalls.
func (s *Stalls) Strength() (stall time.Duration, percent int) { return s.typical, int(100 * s.share) }

func (s *Stalls) String() string {
	return fmt.Sprintf("stalls of about %.1f s for %.0f %% of the time", s.typical.Seconds(), 100*s.share)
}

// Run calls stall and resume in turn, until ctx is done or one of them fails. Its last call is always resume.
func (s *Stalls) Run(ctx context.Context, stall, resume func() error) error {
	return s.each(ctx, func(ctx context.Context) error {
		err := stall()
		if err == nil {
			<-ctx.Done()
		}
		return errors.Join(err, resume())
	})
}

// each calls stall for each stall, until ctx is done or it fails. It must return once its own context is done.
func (s *Stalls) each(ctx context.Context, stall func(context.Context) error) error {
	for ctx.Err() == nil {
		length := min(max(s.jitter(float64(s.typical)), s.shortest), s.longest)
		gap := s.jitter(float64(length) * (1 - s.share) / s.share)
		limited, cancel := context.WithTimeout(ctx, length)
		err := stall(limited)
		if cancel(); err != nil {
			return err
		}
		_ = sleep.For(ctx, gap) // the loop ends with ctx
	}
	return nil
}

func (s *Stalls) jitter(ns float64) time.Duration {
	return time.Duration(ns * (1 + stallJitter*(2*s.random.Float64()-1)))
}
