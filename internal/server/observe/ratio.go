package observe

import (
	"math"
	"time"
)

// ratio counts recent events, and those among them that went wrong. The zero value is ready to use.
type ratio struct {
	updated  time.Time
	all, bad float64 // decay with time
	// The highest totals on the current connection.
	totalAll uint64
	totalBad float64
}

// update takes the totals of the current connection, and reports whether more events have gone wrong. good may be ahead of all.
// The first totals of a connection do not count, because a handshake discards some packets.
func (r *ratio) update(now time.Time, halfLife time.Duration, all, good uint64) (worse bool) {
	bad := float64(all) - float64(good)
	if r.totalAll == 0 || all < r.totalAll {
		r.totalAll, r.totalBad = all, bad
	}
	r.decay(now, halfLife)
	added := max(bad-r.totalBad, 0)
	r.all, r.bad = r.all+float64(all-r.totalAll), r.bad+added
	r.totalAll, r.totalBad = all, r.totalBad+added
	return added > 0
}

// decay ages the counts until now.
func (r *ratio) decay(now time.Time, halfLife time.Duration) {
	factor := math.Exp2(-float64(now.Sub(r.updated)) / float64(halfLife))
	r.updated, r.all, r.bad = now, r.all*factor, r.bad*factor
}

// share returns the share of the events that went wrong, or 0 if there are fewer than least.
func (r *ratio) share(least float64) float64 {
	if r.all < least {
		return 0
	}
	return min(math.Round(100*r.bad/r.all)/100, 1)
}
