package workday

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"parley/bench/load"
	"parley/chaos/check"
)

// Action is a kind of action whose latency is measured.
type Action string

// The actions. Each latency counts from the time at which the action was scheduled.
const (
	Delivery  Action = "delivery"  // until a member's socket has the message
	Post      Action = "post"      // until the ack
	ReadMark  Action = "read mark" // until the ack
	Page      Action = "history page"
	Presence  Action = "presence subscription"
	Heartbeat Action = "heartbeat"
	Reconnect Action = "reconnect" // until every channel has resumed
	Reaction  Action = "reaction"
	Search    Action = "search"
)

// Actions returns all actions.
func Actions() []Action {
	return []Action{Delivery, Post, ReadMark, Page, Presence, Heartbeat, Reconnect, Reaction, Search}
}

// P99Limit is the latency below which a run passes.
const P99Limit = 200 * time.Millisecond

// HasLimit reports whether P99Limit applies to the action.
func (a Action) HasLimit() bool { return a == Delivery || a == ReadMark || a == Page }

// Outcome summarizes the actions of one kind. Its latency includes the actions that failed.
type Outcome struct {
	load.Latency

	Count, Refused, TimedOut int64
	Error                    string // of one refusal
}

// Failed returns the number of actions that were refused or timed out.
func (o Outcome) Failed() int64 { return o.Refused + o.TimedOut }

// Describe says how many actions failed, and why.
func (o Outcome) Describe(a Action) string {
	return fmt.Sprintf("%s: of %d, %d refused and %d timed out (%s)", a, o.Count, o.Refused, o.TimedOut, cmp.Or(o.Error, "no response"))
}

// Outcomes has the outcome of each action.
type Outcomes map[Action]Outcome

// LongestWait returns the longest time for which a user waited for a message or for a post's ack.
func (o Outcomes) LongestWait() time.Duration { return max(o[Delivery].Max, o[Post].Max) }

// Result holds the measurements of a run.
type Result struct {
	Took time.Duration
	// Steady has the actions of the users whose edge stayed up, and Displaced those of the others, together
	// with the deliveries of their posts.
	Steady, Displaced Outcomes

	// These count changes on any socket. An undelivered one had not arrived at the end of the run.
	Skipped, Duplicated, Undelivered int64
	Broken                           int64  // sockets that closed although their edge stayed up
	BrokenBy                         string // the error of one of them

	// The connection attempts of each kind of user in the measured period, with those of the scheduled reconnects.
	SteadyAttempts, DisplacedAttempts int64

	Samples     []Sample          // by time
	Posts       []check.TimedPost // of all users
	EdgeStopped time.Time         // zero if no edge was stopped
}

// Sample is the slowest ack or delivery of the posts that were scheduled in one sampleInterval.
type Sample struct {
	Scheduled time.Time
	Latency   time.Duration
	Displaced bool
}

const sampleInterval = 250 * time.Millisecond

type sampleKey struct {
	interval  int64
	displaced bool
}

// Failure returns why the run did not pass, or "" if it did.
func (r Result) Failure() string {
	if r.Skipped+r.Duplicated+r.Undelivered > 0 {
		return fmt.Sprintf("%d changes skipped, %d duplicated, %d undelivered", r.Skipped, r.Duplicated, r.Undelivered)
	}
	if r.Broken > 0 {
		return fmt.Sprintf("%d sockets broken (%s)", r.Broken, r.BrokenBy)
	}
	for _, a := range Actions() {
		if o := r.Steady[a]; o.Failed() > 0 {
			return o.Describe(a)
		}
	}
	for _, a := range Actions() {
		if p99 := r.Steady[a].P99; a.HasLimit() && p99 >= P99Limit {
			return fmt.Sprintf("%s: p99 of %s", a, p99.Round(time.Millisecond))
		}
	}
	return ""
}

// maxLatency is the highest latency that the histograms can hold.
const maxLatency = time.Hour

// recorder collects the outcomes of the actions that were scheduled in the measured period.
type recorder struct {
	mu          sync.Mutex
	from, until time.Time // zero until the period has begun or ended
	series      map[seriesKey]*series
	samples     map[sampleKey]Sample
	result      Result
}

type seriesKey struct {
	action    Action
	displaced bool
}

type series struct {
	Outcome

	latencies *hdrhistogram.Histogram // µs
}

func newRecorder() *recorder {
	return &recorder{series: map[seriesKey]*series{}, samples: map[sampleKey]Sample{}}
}

// update calls do with the recorder locked.
func (r *recorder) update(do func(*recorder)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	do(r)
}

func (r *recorder) countAttempt(displaced bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.from.IsZero() || !r.until.IsZero():
	case displaced:
		r.result.DisplacedAttempts++
	default:
		r.result.SteadyAttempts++
	}
}

// ending is how an action ended. The zero value is a success.
type ending struct {
	refusal  string
	timedOut bool
}

func (r *recorder) record(a Action, displaced bool, scheduled time.Time, end ending) {
	latency := time.Since(scheduled)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.from.IsZero() || scheduled.Before(r.from) || !r.until.IsZero() && scheduled.After(r.until) {
		return
	}
	if a == Post {
		r.result.Posts = append(r.result.Posts, check.TimedPost{Due: scheduled, Fast: end == ending{} && latency < check.SlowPost})
	}
	key := sampleKey{int64(scheduled.Sub(r.from) / sampleInterval), displaced}
	if (a == Post || a == Delivery) && latency > r.samples[key].Latency {
		r.samples[key] = Sample{scheduled, latency, displaced}
	}
	s := r.series[seriesKey{a, displaced}]
	if s == nil {
		s = &series{latencies: hdrhistogram.New(1, maxLatency.Microseconds(), 3)}
		r.series[seriesKey{a, displaced}] = s
	}
	_ = s.latencies.RecordValue(min(max(latency, time.Microsecond), maxLatency).Microseconds()) // the value is in range
	s.Count++
	switch {
	case end.timedOut:
		s.TimedOut++
	case end.refusal != "":
		s.Refused++
		s.Error = end.refusal
	}
}

func (r *recorder) summarize() Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.result
	out.Took, out.Steady, out.Displaced = r.until.Sub(r.from), Outcomes{}, Outcomes{}
	out.Samples = slices.SortedFunc(maps.Values(r.samples), func(a, b Sample) int { return a.Scheduled.Compare(b.Scheduled) })
	for key, s := range r.series {
		at := func(percent float64) time.Duration {
			return time.Duration(s.latencies.ValueAtPercentile(percent)) * time.Microsecond
		}
		s.Latency = load.Latency{P50: at(50), P99: at(99), Max: at(100)}
		if key.displaced {
			out.Displaced[key.action] = s.Outcome
		} else {
			out.Steady[key.action] = s.Outcome
		}
	}
	return out
}
