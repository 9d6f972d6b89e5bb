package probe

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"parley/chaos/history"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

func TestClock_CountsOverdueTime(t *testing.T) {
	const never = math.MaxInt
	for name, outage := range map[string]struct {
		failEvery, readers int
		downtime           time.Duration
	}{
		"all posts fail": {1, 0, time.Hour}, "one user's posts fail": {teamSize, teamSize, time.Hour / teamSize},
		"one reader gets nothing": {never, teamSize - 1, time.Hour - latencyTarget},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMetrics(prometheus.NewRegistry())
			c := newClock("eu-1", m, slog.New(slog.DiscardHandler))
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go c.run(ctx)
			n := 0
			postFor := func(d time.Duration, failEvery, readers int) {
				for range d / postInterval {
					n++
					id := fmt.Sprint("post-", n)
					c.observe(history.Record{Kind: history.Invoke, Do: history.DoPost, ClientMsgID: id})
					text := history.NewSealer(history.DefaultKey).Seal("probe", history.Origin{Workspace: "W", Channel: "C", ClientMsgID: id})
					raw, _ := json.Marshal(chat.MessageEvent{Type: chat.TypeMessage, Message: chat.Message{Text: text}})
					for range readers {
						c.observe(history.Record{Kind: history.Frame, Raw: raw})
					}
					if n%failEvery != 0 {
						c.observe(history.Record{Kind: history.OK, Do: history.DoPost, ClientMsgID: id})
					} else {
						c.observe(history.Record{Kind: history.Fail, Do: history.DoPost, ClientMsgID: id})
					}
					_ = sleep.For(ctx, postInterval)
				}
			}
			_ = sleep.For(ctx, sampleInterval/2) // so that no post coincides with a sample
			postFor(time.Minute, never, teamSize)
			postFor(time.Hour, outage.failEvery, outage.readers)
			postFor(2*time.Minute, never, teamSize)
			var counted dto.Metric
			if err := m.unavailable.WithLabelValues("eu-1").Write(&counted); err != nil {
				t.Fatal(err)
			}
			if got, want := counted.GetCounter().GetValue(), outage.downtime.Seconds(); math.Abs(got-want) > 0.25 {
				t.Errorf("%s: %.1f s unavailable, want %.1f", name, got, want)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.pending) > 2 {
				t.Errorf("%s: %d posts of the outage are still in memory", name, len(c.pending))
			}
		})
	}
}
