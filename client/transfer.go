package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"parley/internal/problem"
	"parley/internal/sleep"
)

// Transfer holds the options of an upload or a download. The zero value is valid.
type Transfer struct {
	// Progress, if set, is called often with the number of bytes transferred so far. The number
	// decreases when data must be sent again. Calls do not overlap, and must return quickly.
	Progress func(bytes int64)
	// Failover lists clients of other edges, with the same token. After a failure, the transfer
	// continues at the next edge.
	Failover []*Client
	// RetryFor is how long a transfer keeps retrying without progress. The default is 30 s.
	RetryFor time.Duration
}

const defaultRetryFor = 30 * time.Second

func (t Transfer) report(bytes int64) {
	if t.Progress != nil {
		t.Progress(bytes)
	}
}

// retry calls attempt at c and the failover edges in turn, until it succeeds, fails permanently, or
// has not reached a new position for t.RetryFor. attempt returns the position that it reached.
func (t Transfer) retry(ctx context.Context, c *Client, attempt func(edge *Client) (int64, error)) error {
	if t.RetryFor <= 0 {
		t.RetryFor = defaultRetryFor
	}
	edges := append([]*Client{c}, t.Failover...)
	var (
		furthest   int64
		failures   int // since the last progress
		progressed time.Time
	)
	for n := 0; ; n++ {
		position, err := attempt(edges[n%len(edges)])
		if err == nil || !retryable(err, true) || ctx.Err() != nil {
			return err
		}
		if position > furthest || n == 0 {
			furthest, failures, progressed = position, 0, time.Now()
		}
		wait, retryFor := max(retryDelay(failures), min(RetryAfter(err), maxRetryAfter)), t.RetryFor
		if isRefusal(err) {
			retryFor = max(retryFor, c.retryFor)
		}
		if failures++; time.Since(progressed)+wait > retryFor || sleep.For(ctx, wait) != nil {
			return err
		}
	}
}

// errStalled is the cause of an attempt that was canceled for lack of progress.
var errStalled = errors.New("the transfer made no progress")

// exchange sends r with size bytes of body, and passes a successful response to read. It fails if
// no data moves in either direction for twice the client's timeout.
func (c *Client) exchange(ctx context.Context, r call, body io.Reader, size int64, read func(*http.Response) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := 2 * c.http.Timeout
	watchdog := time.AfterFunc(timeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	req, err := c.newRequest(withReadTimeout(ctx, max(c.http.Timeout, minSilenceTimeout)), r, nil)
	if err != nil {
		return err
	}
	sent := &watchedReader{r: body, watchdog: watchdog, timeout: timeout}
	if size != 0 {
		req.Body, req.ContentLength = io.NopCloser(sent), size
	}
	res, err := c.send(c.transfers, req, true) //nolint:bodyclose // closed through raw
	if err != nil {
		return c.transferError(ctx, err)
	}
	raw := res.Body
	defer func() { _ = raw.Close() }() // the response has already been read
	if res.StatusCode >= http.StatusMultipleChoices {
		return decodeProblem(res)
	}
	res.Body = io.NopCloser(&watchedReader{r: raw, watchdog: watchdog, timeout: timeout})
	if err := read(res); err != nil {
		return c.transferError(ctx, err)
	}
	return nil
}

// transferError gives a network error its kind. An error that already has a kind, such as a failure
// to read or write the local file, keeps it.
func (c *Client) transferError(ctx context.Context, err error) error {
	if e, ok := errors.AsType[*problem.Error](err); ok {
		return e
	}
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errStalled):
		return problem.Wrap(cause, problem.Unknown, "the transfer with %s stalled", c.base.Host)
	case cause != nil:
		return problem.Wrap(ctx.Err(), problem.Unknown, "the transfer with %s timed out or was canceled", c.base.Host)
	default:
		return problem.Wrap(err, problem.Unknown, "the connection to %s failed during the transfer", c.base.Host)
	}
}

// watchedReader restarts a watchdog timer whenever it reads data.
type watchedReader struct {
	r        io.Reader
	watchdog *time.Timer
	timeout  time.Duration
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if n > 0 {
		w.watchdog.Reset(w.timeout)
	}
	return n, err
}
