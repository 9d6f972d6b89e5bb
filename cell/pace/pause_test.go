package pace_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/pace"
)

func TestHush_EverythingRestsForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace.New(nil)
		if began := time.Now(); p.WaitResumed(t.Context()) != nil || time.Since(began) != 0 {
			t.Error("WaitResumed blocked or failed without a pause")
		}
		for _, k := range []pace.Kind{pace.Fresh, pace.Import, pace.Old} {
			p.Pause()
			began := time.Now()
			done, err := p.Acquire(t.Context(), k)
			if err != nil {
				t.Fatal(err)
			}
			done()
			if rested := time.Since(began); rested != 500*time.Millisecond {
				t.Errorf("kind %d was paused for %s", k, rested)
			}
			<-time.After(2 * time.Second)
		}
		p.Pause()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if p.WaitResumed(ctx) == nil {
			t.Error("WaitResumed succeeded before the pause ended")
		}
	})
}

func TestHush_ManyInARowStarveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace.New(nil)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var hushing sync.WaitGroup
		defer hushing.Wait()
		hushing.Go(func() {
			for ctx.Err() == nil {
				p.Pause()
				<-time.After(50 * time.Millisecond)
			}
		})
		worked := 0
		for p.WaitResumed(ctx) == nil {
			worked++
			<-time.After(10 * time.Millisecond)
		}
		if share := float64(worked) / 2000; share < 0.45 || share > 0.55 {
			t.Errorf("background work ran %.2f of the time, want half", share)
		}
	})
}

func TestHush_NilNeverRests(t *testing.T) {
	var p *pace.Pacer
	p.Pause()
	if err := p.WaitResumed(t.Context()); err != nil {
		t.Error(err)
	}
}
