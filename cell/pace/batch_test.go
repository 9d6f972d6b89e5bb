package pace_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/pace"
)

// Small pieces that wait at the same time share a turn, and the rest after it, as far as their
// sizes go together; one that gives up while it waits takes nothing from the others.
func TestTogether_SmallPiecesShareATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace.New(nil)
		p.End(p.Begin()) // somebody is there
		const pieces, each, most = 40, 10 * time.Millisecond, 100
		given, giveUp := context.WithCancel(t.Context())
		first, err := p.AcquireBatch(t.Context(), pace.Import, most, most) // the others wait for this
		if err != nil {
			t.Fatal(err)
		}
		var work sync.WaitGroup
		work.Go(func() {
			if _, err := p.AcquireBatch(given, pace.Import, 1, most); err == nil {
				t.Error("who gave up has got a turn")
			}
		})
		began := time.Now()
		for range pieces {
			work.Go(func() {
				done, err := p.AcquireBatch(t.Context(), pace.Import, 5, most)
				if err != nil {
					t.Error(err)
					return
				}
				<-time.After(each)
				done()
			})
		}
		synctest.Wait()
		giveUp()
		<-time.After(each)
		first()
		work.Wait()
		// 40 of size 5 are two or three turns, each with a rest of nine times its length before it.
		if took := time.Since(began); took < 2*each || took > 40*each {
			t.Errorf("%d pieces of %v took %v", pieces, each, took)
		}
	})
}
