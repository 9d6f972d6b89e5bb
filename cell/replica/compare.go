package replica

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"

	"parley/cell/change"
	"parley/cell/directory"
	"parley/cell/pace"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Before the source cell drops its copy of a workspace, the target cell compares all messages with
// its own, channel by channel. Each cell reads its own stores, and only checksums cross the
// network.

// checksumBatchSize is the number of changes per checksum request. A cell reads them in one time
// slice of background work.
const checksumBatchSize = 5000

// checksums serves the message checksums of the requested ranges.
func (s *Source) checksums(ctx context.Context, row directory.Workspace, r *http.Request) ([]byte, error) {
	ranges, err := parseRanges(r)
	if err != nil {
		return nil, err
	}
	out := make([]cellapi.CopySum, len(ranges))
	for i, want := range ranges {
		if out[i], err = s.checksum(ctx, row.Place(), want); err != nil {
			return nil, err
		}
	}
	return json.Marshal(out)
}

// checksum hashes the messages in a range. It skips other kinds of changes, which may have expired
// in one of the cells.
func (s *Source) checksum(ctx context.Context, p topology.Place, want cellapi.CopyRange) (out cellapi.CopySum, err error) {
	all := sha256.New()
	var buf []byte
	for want.After < want.UpTo {
		rows, err := s.readPage(ctx, p, want)
		if err != nil {
			return out, err
		}
		for _, row := range rows {
			want.After = row.Rev
			c, err := change.Decode(row.Blob)
			if err != nil {
				return out, err
			}
			if c.Kind != change.Message && c.Kind != change.Reply {
				continue
			}
			c.Confirmed = 0 // commit metadata, not message content
			buf = c.Append(buf[:0])
			_, _ = all.Write(buf) // never fails
			out.Messages++
		}
	}
	out.Sum = hex.EncodeToString(all.Sum(nil))
	return out, nil
}

// comparison is one verification run for a workspace that moved to this cell.
type comparison struct {
	local  *Source
	place  topology.Place
	remote *sourceClient
	done   chan struct{}

	mu     sync.Mutex
	result cellapi.CopyCompared
}

func (c *comparison) snapshot() cellapi.CopyCompared {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.result
}

func (c *comparison) update(do func(result *cellapi.CopyCompared)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do(&c.result)
}

// run compares all channels of the source cell that still exist in this cell.
func (c *comparison) run(ctx context.Context) error {
	query := url.Values{}
	for more := true; more; {
		page, _, err := get[cellapi.CopyHeadsPage](ctx, c.remote, cellapi.CopyHeads, query)
		if err != nil {
			return err
		}
		for _, h := range page.Heads {
			if err := c.compareChannel(ctx, h); err != nil {
				return err
			}
			if c.snapshot().Differs != "" {
				return nil
			}
		}
		if more = page.More && len(page.Heads) > 0; more {
			query.Set("after", string(page.Heads[len(page.Heads)-1].Channel))
		}
	}
	return nil
}

func (c *comparison) compareChannel(ctx context.Context, h cellapi.CopyHead) error {
	for after := topology.Rev(0); after < h.Rev; after += checksumBatchSize {
		want := cellapi.CopyRange{Channel: h.Channel, After: after, UpTo: min(after+checksumBatchSize, h.Rev)}
		own, err := c.localChecksum(ctx, want)
		if err != nil {
			if _, gone := c.local.Directory.Directory.Channel(ctx, c.place, h.Channel); problem.Is(gone, problem.NotFound) { // the channel was deleted after the move
				return nil
			}
			return err
		}
		theirs, err := c.remote.checksum(ctx, want)
		if err != nil {
			return err
		}
		c.update(func(result *cellapi.CopyCompared) {
			if own != theirs {
				result.Differs = problem.Show(problem.New(problem.Conflict, "messages in channel %s between rev %d and %d do not match: the target cell has %d, the source cell has %d",
					h.Channel, want.After+1, want.UpTo, own.Messages, theirs.Messages))
				return
			}
			result.Messages += own.Messages
		})
		if own != theirs {
			return nil
		}
	}
	return nil
}

// localChecksum computes this cell's checksum as paced background work.
func (c *comparison) localChecksum(ctx context.Context, want cellapi.CopyRange) (out cellapi.CopySum, err error) {
	done, err := c.local.Pacer.Acquire(ctx, pace.Import)
	if err != nil {
		return out, err
	}
	defer done()
	return c.local.checksum(ctx, c.place, want)
}

// checksum fetches the source cell's checksum of a range.
func (r *sourceClient) checksum(ctx context.Context, want cellapi.CopyRange) (cellapi.CopySum, error) {
	body, err := json.Marshal([]cellapi.CopyRange{want})
	if err != nil {
		return cellapi.CopySum{}, err
	}
	b, err := r.fetch(ctx, http.MethodPost, cellapi.CopySums, url.Values{}, body)
	if err != nil {
		return cellapi.CopySum{}, err
	}
	var out []cellapi.CopySum
	if err := json.Unmarshal(b, &out); err != nil || len(out) != 1 {
		return cellapi.CopySum{}, problem.New(problem.Internal, "failed to decode the source cell's checksum")
	}
	return out[0], nil
}

// compare handles StepCompare. It starts a comparison unless one is running, and waits up to
// awaitTimeout for the result.
func (o *Orders) compare(ctx context.Context, ws topology.WorkspaceID, in cellapi.MoveOrder) (out cellapi.MoveState, err error) {
	row, err := o.target.Directory.Directory.Workspace(ctx, ws)
	if err != nil && !problem.Is(err, problem.NotFound) {
		return out, err
	}
	out = stateOf(row)
	if row.Generation != topology.Generation(in.Move) || row.State == directory.StateMoved || row.State == directory.StateDeleted { // the workspace has moved again or was deleted
		out.Compared = &cellapi.CopyCompared{Done: true}
		return out, nil
	}
	o.mu.Lock()
	if o.ctx == nil {
		o.mu.Unlock()
		return out, problem.New(problem.Unavailable, "this process is shutting down; retry on another gateway")
	}
	c := o.comparisons[ws]
	if c == nil || c.place != row.Place() {
		c = &comparison{local: o.target.Own, place: row.Place(), remote: &sourceClient{transport: o.target.Web, workspace: ws, move: in.Move}, done: make(chan struct{})}
		c.remote.setAddrs(in.From)
		o.comparisons[ws] = c
		run := o.ctx
		o.work.Go(func() {
			defer close(c.done)
			err := c.run(run)
			switch {
			case problem.Is(err, problem.NotFound), problem.Is(err, problem.Method), problem.Is(err, problem.Denied):
				err = nil // the source cell is too old to serve checksums, or no longer has this move's data
			case err != nil:
				o.target.Log.Warn("failed to compare workspace with the source cell's copy; will retry", "workspace", ws, "move", in.Move, "err", err)
			}
			c.update(func(result *cellapi.CopyCompared) { result.Done = err == nil })
		})
	}
	o.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	select {
	case <-c.done:
		o.mu.Lock()
		if o.comparisons[ws] == c { // the next request starts a new comparison
			delete(o.comparisons, ws)
		}
		o.mu.Unlock()
	case <-ctx.Done():
	}
	out.Compared = new(c.snapshot())
	return out, nil
}
