package api

import (
	"context"
	"time"

	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// parseTime reads a day, as UTC has it, or a time.
func parseTime(s string) (time.Time, bool) {
	for _, layout := range []string{time.DateOnly, time.RFC3339Nano} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// lastBefore is the newest top-level message that is older than a time; 0 = none is. Times rise with
// numbers, so that a channel of a million messages takes twenty looks.
func (a *API) lastBefore(ctx context.Context, ref topology.ChannelRef, at time.Time) (topology.Seq, error) {
	heads, err := a.channels.Heads(ctx, []topology.ChannelRef{ref})
	if err != nil {
		return 0, err
	}
	older, newer := topology.Seq(0), heads[0].Seq+1
	for newer-older > 1 {
		middle := older + (newer-older)/2
		ms, err := a.channels.Page(ctx, ref, history.PageQuery{Forward: true, After: middle - 1, Limit: 1})
		if err != nil {
			return 0, err
		}
		if len(ms) == 0 {
			return 0, problem.New(problem.Unavailable, "the channel's history is behind; try again")
		}
		if ms[0].TS < at.UnixMicro() {
			older = middle
		} else {
			newer = middle
		}
	}
	return older, nil
}
