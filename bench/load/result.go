package load

import (
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sys/unix"
)

// Counts holds the success and error counters of a load.
type Counts struct {
	Posts     int64 `json:"posts"`     // finished: acked and delivered everywhere
	Delivered int64 `json:"delivered"` // message events read
	Refused   int64 `json:"refused"`   // posts that got an error response
	TimedOut  int64 `json:"timed_out"` // posts without a response at the end of the run
	Lost      int64 `json:"lost"`      // revs that a socket missed, and missing deliveries of acked posts
	Doubled   int64 `json:"doubled"`
	Disorder  int64 `json:"disorder"`
	Broken    int64 `json:"broken"` // sockets that the server closed
	// Rejection is the error of one of the posts in Refused.
	Rejection string `json:"rejection,omitempty"`
}

func (c Counts) minus(o Counts) Counts {
	if c.Refused == o.Refused {
		c.Rejection = ""
	}
	return Counts{
		c.Posts - o.Posts, c.Delivered - o.Delivered, c.Refused - o.Refused, c.TimedOut - o.TimedOut, c.Lost - o.Lost,
		c.Doubled - o.Doubled, c.Disorder - o.Disorder, c.Broken - o.Broken, c.Rejection,
	}
}

// Faults returns the total number of errors, which must be 0 in a valid run.
func (c Counts) Faults() int64 {
	return c.Refused + c.TimedOut + c.Lost + c.Doubled + c.Disorder + c.Broken
}

// DescribeFaults lists the errors by kind.
func (c Counts) DescribeFaults() string {
	rejected := fmt.Sprintf("%d rejected", c.Refused)
	if c.Rejection != "" {
		rejected += fmt.Sprintf(" (for example with %q)", c.Rejection)
	}
	return fmt.Sprintf("%d lost, %d duplicated, %d out of order, %s, %d timed out, %d broken sockets", c.Lost, c.Doubled, c.Disorder, rejected, c.TimedOut, c.Broken)
}

// Latency summarizes a latency histogram.
type Latency struct {
	P50 time.Duration `json:"p50_ns"`
	P99 time.Duration `json:"p99_ns"`
	Max time.Duration `json:"max_ns"`
}

// Result holds the measurements of one run.
type Result struct {
	Took           time.Duration `json:"took_ns"`
	PostsPerS      float64       `json:"posts_per_s"`
	DeliveriesPerS float64       `json:"deliveries_per_s"`
	Ack            Latency       `json:"ack"`      // from post to ack
	Delivery       Latency       `json:"delivery"` // from post to delivery on each socket
	ClientCPU      time.Duration `json:"client_cpu_ns"`
	// SendDelay is how late an open-loop run sent its posts. Ack and Delivery include it.
	SendDelay Latency `json:"send_delay"`
	// Aborted is set if the run ended early because of Plan.MaxPending or Plan.P99Limit.
	Aborted bool `json:"aborted,omitempty"`
	Counts
}

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, maxLatency.Microseconds(), 3)
}

func (l *Load) resetHistograms() {
	l.ack, l.delivery, l.sendDelay = newHistogram(), newHistogram(), newHistogram()
}

func record(h *hdrhistogram.Histogram, ns int64) {
	_ = h.RecordValue(min(max(ns/1000, 1), maxLatency.Microseconds())) // the value is clamped to the valid range
}

func latencyOf(h *hdrhistogram.Histogram) Latency {
	us := func(v int64) time.Duration { return time.Duration(v) * time.Microsecond }
	return Latency{P50: us(h.ValueAtPercentile(50)), P99: us(h.ValueAtPercentile(99)), Max: us(h.Max())}
}

// selfCPU returns the CPU time of this process. It covers only the load generator, because the
// servers run in separate processes.
func selfCPU() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Counts returns the counters accumulated since Connect.
func (l *Load) Counts() Counts { return l.sum }
