package kafka

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/problem"
)

// TestUpTo_NewLeader is a partition that has records up to 10. A leader that has just been elected
// knows less at first, and gives nothing from there on.
func TestUpTo_NewLeader(t *testing.T) {
	for name, c := range map[string]struct {
		knows func(since time.Duration) int64 // the leader, of the end
		rest  int64                           // the last record that compaction has left is before it
		next  int64
		fails bool
	}{
		"it learns soon":          {func(since time.Duration) int64 { return 6 + since.Milliseconds()/200 }, 10, 10, false},
		"it never learns":         {func(time.Duration) int64 { return 8 }, 10, 8, true},
		"compaction took the end": {func(time.Duration) int64 { return 10 }, 7, 8, false},
		"more came meanwhile":     {func(time.Duration) int64 { return 12 }, 12, 12, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				got, err := fetchUpTo(t.Context(), 8, 10, func(context.Context) (page, error) {
					end := c.knows(time.Since(began))
					return page{next: max(8, min(end, c.rest)), end: end}, nil
				})
				if problem.Is(err, problem.Unavailable) != c.fails || !c.fails && err != nil || got.next < min(c.next, 9) {
					t.Errorf("up to %d, %v", got.next, err)
				}
				if took := time.Since(began); took > callTimeout+maxBackoff {
					t.Errorf("it took %s", took)
				}
			})
		})
	}
}
