package workload

import (
	"cmp"
	"slices"
	"time"
)

// Timeline is the client latency of one run around an event. Times count from the start of the event.
type Timeline struct {
	EndS    float64  `json:"end_s,omitempty"` // when a move finished
	Samples []Sample `json:"samples"`
}

// Sample is the highest ack or delivery latency of the posts that were due in a short interval.
type Sample struct {
	AtS         float64 `json:"at_s"`
	LatencyMs   float64 `json:"latency_ms"`
	Reconnected bool    `json:"reconnected,omitempty"` // the author or the recipient was on the edge that stopped
}

// medianTimeline returns the timeline of the run whose longest wait is the median. Of two such runs, it takes the slower.
func medianTimeline(runs []workdayRun) *Timeline {
	run := slices.SortedFunc(slices.Values(runs), func(a, b workdayRun) int {
		return cmp.Compare(a.Steady.LongestWait(), b.Steady.LongestWait())
	})[len(runs)/2]
	began, t := run.EdgeStopped, &Timeline{}
	if began.IsZero() {
		began, t.EndS = run.eventBegan, run.eventEnded.Sub(run.eventBegan).Seconds()
	}
	for _, s := range run.Samples {
		t.Samples = append(t.Samples, Sample{
			AtS: float64(s.Scheduled.Sub(began).Milliseconds()) / 1000, LatencyMs: inMilliseconds(s.Latency.Round(time.Microsecond)), Reconnected: s.Displaced,
		})
	}
	return t
}
