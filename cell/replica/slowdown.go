package replica

import (
	"context"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

// A workspace can write faster than its move copies. The target cell then asks the source cell to slow
// the workspace's posts until cutover. The request expires by itself, and affects only how fast the
// source admits posts.

const (
	// slowdownInterval is how often the target cell repeats its request, and the shortest period over
	// which it measures rates.
	slowdownInterval = time.Second
	// The indexing backlog is computed from the workers' committed positions. It rises between commits, which
	// are 5 s apart, even while the workers keep up, so indexingPeriod spans two of them. A position also
	// stands still until a whole channel is indexed, so the backlog may fail to shrink for indexingGrace.
	indexingPeriod = 10 * time.Second
	indexingGrace  = time.Minute
	// minSlowPerS is the lowest rate that a move asks for.
	minSlowPerS = 100
	// The planner of a move starts cutover at once below readyBacklog, and never above blockingBacklog or
	// blockingPass; see migration.Waits.
	readyBacklog, blockingBacklog = 500, 5000
	blockingPass                  = 2 * time.Second
)

// trend measures how fast a backlog shrinks, by comparing its minimum in consecutive periods.
type trend struct {
	start    time.Time // of the current period
	previous int64     // the previous period's minimum
	lowest   int64     // the current period's minimum
	written  int64     // changes written in the current period
}

func newTrend(now time.Time, backlog int64) trend {
	return trend{start: now, previous: backlog, lowest: math.MaxInt64}
}

// progressRates describes one period of a trend.
type progressRates struct {
	backlog         int64
	writeRate, gain float64 // per second; gain is negative if the backlog grew
}

// add records a sample, and returns the rates if it ends a period.
func (t *trend) add(now time.Time, period time.Duration, written, backlog int64) (r progressRates, ended bool) {
	t.written, t.lowest = t.written+written, min(t.lowest, backlog)
	elapsed := now.Sub(t.start)
	if elapsed < period {
		return r, false
	}
	r = progressRates{t.lowest, float64(t.written) / elapsed.Seconds(), float64(t.previous-t.lowest) / elapsed.Seconds()}
	*t = newTrend(now, t.lowest)
	return r, true
}

// stalled reports whether the backlog shrinks so slowly that only fewer posts would let it clear.
func (r progressRates) stalled() bool { return r.writeRate > minSlowPerS && r.gain < r.writeRate/4 }

// slowdown computes the post rate at which a copy catches up.
type slowdown struct {
	perS     float64 // 0 until the copy has failed to gain on the workspace
	required bool    // without the slowdown, cutover would never start

	copying, indexing trend
	indexGainedAt     time.Time // when indexing last gained on the workspace, or did not block cutover
}

func newSlowdown(now time.Time, written, unindexed int64) slowdown {
	return slowdown{copying: newTrend(now, written), indexing: newTrend(now, unindexed), indexGainedAt: now}
}

// observe takes the outcome of a pass other than the first: the changes that were written since the
// previous pass, the events that the target cell has yet to index, and the pass's duration.
func (s *slowdown) observe(now time.Time, written, unindexed int64, took time.Duration) {
	if r, ended := s.copying.add(now, slowdownInterval, written, written); ended {
		s.lowerRate(r)
		s.required = s.required || r.stalled() && r.backlog > readyBacklog && (r.backlog > blockingBacklog || took > blockingPass)
	}
	if r, ended := s.indexing.add(now, indexingPeriod, written, unindexed); ended {
		s.lowerRate(r)
		if !r.stalled() || r.backlog <= blockingBacklog {
			s.indexGainedAt = now
		}
		s.required = s.required || now.Sub(s.indexGainedAt) >= indexingGrace
	}
}

// lowerRate lowers perS if the backlog would take long to clear.
func (s *slowdown) lowerRate(r progressRates) {
	if r.backlog <= readyBacklog || r.gain >= 2*r.writeRate || r.writeRate <= minSlowPerS {
		return
	}
	if perS := max(minSlowPerS, (r.writeRate+r.gain)/4); s.perS == 0 || perS < s.perS {
		s.perS = perS
	}
}

// recordPass updates the slowdown after a successful pass that began at the given time and copied the given
// number of changes.
func (c *copier) recordPass(began time.Time, changes int64, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.progress.Passes == 0 || !c.cutoverWanted || c.remote.limiter.limited() { // an operator may pre-copy, pause or limit a move
		c.slowdown = newSlowdown(began, changes, c.progress.Waiting)
		return
	}
	c.slowdown.observe(began, changes, c.progress.Waiting, took)
}

// requestSlowdown sends the current slowdown to every gateway of the source cell, until ctx is done.
func (c *copier) requestSlowdown(ctx context.Context) {
	for sleep.For(ctx, slowdownInterval/4) == nil {
		c.mu.Lock()
		s := c.slowdown
		c.mu.Unlock()
		if s.perS > 0 && !c.remote.limiter.limited() {
			c.remote.slowPosts(ctx, s.perS, s.required)
			_ = sleep.For(ctx, slowdownInterval*3/4) // the loop checks ctx
		}
	}
}

// slowPosts ignores errors, because it is repeated and earlier releases lack the route.
func (r *Client) slowPosts(ctx context.Context, perS float64, required bool) {
	query := url.Values{"per_s": {strconv.Itoa(int(perS))}}
	if r.identify(query); required {
		query.Set("required", "")
	}
	r.mu.Lock()
	addrs := r.addrs
	r.mu.Unlock()
	q := request{method: http.MethodPost, read: func(res *http.Response, _ func()) error {
		_, err := io.Copy(io.Discard, res.Body)
		return err
	}}
	var all sync.WaitGroup
	for _, addr := range addrs {
		all.Go(func() {
			_ = r.sendTo(ctx, "https://"+addr+cellapi.PathCopy(r.workspace, cellapi.CopySlow)+"?"+query.Encode(), q, slowdownInterval)
		})
	}
	all.Wait()
}

// slowPosts serves cellapi.CopySlow.
func (s *Source) slowPosts(w http.ResponseWriter, r *http.Request) {
	row, err := s.authorize(r)
	perS, _ := strconv.Atoi(r.URL.Query().Get("per_s")) // 0 on error
	switch {
	case err != nil:
		problem.Write(w, err)
	case row.reader != moveReader:
		problem.Write(w, problem.New(problem.Denied, "only the target cell of a move may slow a workspace's posts"))
	default:
		s.Admission.SlowPosts(row.ID, float64(max(perS, minSlowPerS)), r.URL.Query().Has("required"))
		w.WriteHeader(http.StatusNoContent)
	}
}
