package check

import (
	"slices"
	"time"
)

// Posts are fast enough if at most maxSlowShare of those in any recoveryWindow take SlowPost or longer.
const (
	SlowPost       = 200 * time.Millisecond
	maxSlowShare   = 0.05
	recoveryWindow = 5 * time.Second
)

// TimedPost is a post of an open-loop load.
type TimedPost struct {
	Due  time.Time // when its user wanted to send it
	Fast bool      // it was acknowledged less than SlowPost later
}

// Recovery describes the posts during a fault that lasts.
type Recovery struct {
	// Recovered means that posts were fast enough in the end, for at least one window.
	Recovered bool
	// After is the time from the start of the fault until posts stayed fast enough. It is 0 if they always were, and the length of
	// the period if they did not recover.
	After       time.Duration
	Posts, Slow int
}

// Felt reports whether too many posts were slow over the whole period.
func (r Recovery) Felt() bool { return tooManySlow(r.Slow, r.Posts) }

func tooManySlow(slow, posts int) bool { return float64(slow) > maxSlowShare*float64(posts) }

// MeasureRecovery examines the posts that were due in a period that starts with a fault.
func MeasureRecovery(posts []TimedPost, from, until time.Time) Recovery {
	posts = slices.DeleteFunc(slices.Clone(posts), func(p TimedPost) bool { return p.Due.Before(from) || !p.Due.Before(until) })
	slices.SortFunc(posts, func(a, b TimedPost) int { return a.Due.Compare(b.Due) })
	slowBefore := make([]int, len(posts)+1)
	for i, p := range posts {
		if slowBefore[i+1] = slowBefore[i]; !p.Fast {
			slowBefore[i+1]++
		}
	}
	index := func(at time.Time) int {
		i, _ := slices.BinarySearchFunc(posts, at, func(p TimedPost, at time.Time) int { return p.Due.Compare(at) })
		return i
	}
	first := 0 // of the posts since the recovery
	for i, p := range posts {
		// A window starts at each slow post, but does not extend beyond the period.
		begin, end := min(i, index(until.Add(-recoveryWindow))), index(p.Due.Add(recoveryWindow))
		continues := first == i && i > 0 // the slow posts that end a series are too few for a window of their own
		if !p.Fast && (continues || tooManySlow(slowBefore[end]-slowBefore[begin], end-begin)) {
			first = i + 1
		}
	}
	r := Recovery{After: until.Sub(from), Posts: len(posts), Slow: slowBefore[len(posts)]}
	switch {
	case first == len(posts) || until.Sub(posts[first].Due) < recoveryWindow:
	case first == 0:
		r.Recovered, r.After = true, 0
	default:
		r.Recovered, r.After = true, posts[first].Due.Sub(from)
	}
	return r
}
