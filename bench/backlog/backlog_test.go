package backlog_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"parley/bench/backlog"
	"parley/internal/problem"
)

func TestRead_SumsTheLagMetrics(t *testing.T) {
	page := `# HELP parley_worker_lag_events Events that wait to be handled.
# TYPE parley_worker_lag_events gauge
parley_worker_lag_events{group="mentions"} 3
parley_worker_lag_events{group="search"} 1.2e+03
parley_channel_lag_changes{part="eu-1-cs-1"} 7
parley_channel_unemitted_changes{part="eu-1-cs-1"} 0
parley_channel_changes_total{part="eu-1-cs-1"} 99
`
	if w, err := backlog.Read(page); err != nil || w != (backlog.Waiting{All: 1210, Search: 1207, Told: 4}) {
		t.Errorf("%+v, %v; want a backlog of 1210 from 4 series, with 1207 to index", w, err)
	}
	if _, err := backlog.Read(`parley_worker_lag_events{group="search"} many`); err == nil {
		t.Error("Read accepted a non-numeric value")
	}
}

// Settle keeps polling after an error and returns once the backlog is within the limit.
func TestSettle_RetriesAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		err := backlog.Settle(t.Context(), 5, func(context.Context) (float64, error) {
			asked++
			if asked == 1 {
				return 0, problem.New(problem.Unavailable, "not now")
			}
			return float64(10 - asked), nil
		}, nil)
		if err != nil || asked != 5 {
			t.Errorf("settled after %d polls, %v; want 5", asked, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := backlog.Settle(ctx, 0, func(context.Context) (float64, error) { return 1, nil }, nil); err == nil {
			t.Error("Settle succeeded with a backlog above the limit")
		}
	})
}
