// Package backlog tells how much waits in a cell: changes to be derived and to go into
// the event log, and events that no worker has handled yet.
package backlog

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"parley/internal/problem"
)

// Waiting is what waits in a cell.
type Waiting struct {
	All    float64 // changes and events; one that waits for two workers counts twice
	Search float64 // of these, those that are not in the index yet
	Told   int     // how many metrics there were: a worker leaves its own out while it can't tell
}

// Read sums up what a page of metrics tells.
func Read(page string) (w Waiting, err error) {
	for line := range strings.Lines(page) {
		name, _, _ := strings.Cut(line, "{")
		if !slices.Contains([]string{"parley_channel_lag_changes", "parley_channel_unemitted_changes", workerLag}, name) {
			continue
		}
		fields := strings.Fields(line)
		v, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		if err != nil {
			return w, err
		}
		w.All += v
		w.Told++
		if name != workerLag || strings.Contains(line, `group="search"`) {
			w.Search += v
		}
	}
	return w, nil
}

const workerLag = "parley_worker_lag_events"

// Bounds of settling.
const (
	settleTimeout = 15 * time.Minute
	pollInterval  = 250 * time.Millisecond
)

// Settle asks until no more than most waits. say, if not nil, is told what still does.
func Settle(ctx context.Context, limit float64, behind func(context.Context) (float64, error), progress func(behind float64)) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		n, err := behind(ctx)
		if err == nil && n <= limit {
			return nil
		}
		if progress != nil {
			progress(n)
		}
		select {
		case <-ctx.Done():
			return problem.Wrap(errors.Join(err, ctx.Err()), problem.Unavailable, "%.0f changes and events still wait to be worked on", n)
		case <-t.C:
		}
	}
}
