package api

import (
	"context"
	"time"

	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// parseTime parses a UTC date or an RFC 3339 time.
func parseTime(s string) (time.Time, bool) {
	for _, layout := range []string{time.DateOnly, time.RFC3339Nano} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// lastBefore returns the seq of the newest top-level message older than at, or 0 if there is none.
// Timestamps increase with seq, so a binary search over a million messages takes 20 reads.
func (a *API) lastBefore(ctx context.Context, ref topology.ChannelRef, at time.Time) (topology.Seq, error) {
	heads, err := a.channels.Heads(ctx, []topology.ChannelRef{ref})
	if err != nil {
		return 0, err
	}
	older, newer := topology.Seq(0), heads[0].Seq+1
	for newer-older > 1 {
		middle := older + (newer-older)/2
		ms, err := a.channels.Page(ctx, ref, history.PageQuery{Forward: true, After: middle - 1, Limit: 1, WithExpired: true})
		if err != nil {
			return 0, err
		}
		if len(ms) == 0 {
			return 0, problem.New(problem.Unavailable, "the channel's history is not up to date yet; try again")
		}
		if ms[0].TS < at.UnixMicro() {
			older = middle
		} else {
			newer = middle
		}
	}
	return older, nil
}
