package replica

import (
	"context"
	"io"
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
	// minSlowPerS is the lowest rate that a move asks for.
	minSlowPerS = 100
	// The planner of a move starts cutover at once below readyBacklog, and never above blockingBacklog or
	// blockingPass; see migration.Waits.
	readyBacklog, blockingBacklog = 500, 5000
	blockingPass                  = 2 * time.Second
)

// slowdown computes the post rate at which a copy catches up.
type slowdown struct {
	perS     float64 // 0 until the copy has failed to gain on the workspace
	required bool    // without the slowdown, cutover would never start

	at      time.Time // of the previous sample
	backlog int64     // at that time
	written int64     // since then
}

// observe takes the outcome of a pass other than the first: the changes that were written since the
// previous pass, the events that the target cell has yet to index, and the pass's duration.
func (s *slowdown) observe(now time.Time, written, unindexed int64, took time.Duration) {
	s.written += written
	elapsed, backlog := now.Sub(s.at).Seconds(), written+unindexed
	if elapsed < slowdownInterval.Seconds() {
		return
	}
	writeRate, gain := float64(s.written)/elapsed, float64(s.backlog-backlog)/elapsed
	if backlog > readyBacklog && gain < 2*writeRate && writeRate > minSlowPerS {
		perS := max(minSlowPerS, (writeRate+gain)/4)
		if s.perS == 0 || perS < s.perS {
			s.perS = perS
		}
		s.required = s.required || gain < writeRate/4 && (backlog > blockingBacklog || took > blockingPass)
	}
	s.at, s.backlog, s.written = now, backlog, 0
}

// recordPass updates the slowdown after a successful pass that began at the given time and copied the given
// number of changes.
func (c *copier) recordPass(began time.Time, changes int64, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.progress.Passes == 0 || !c.cutoverWanted || c.remote.limiter.limited() { // an operator may pre-copy, pause or limit a move
		c.slowdown = slowdown{at: began, backlog: changes + c.progress.Waiting}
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
