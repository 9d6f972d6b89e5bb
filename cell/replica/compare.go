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

// Before the old cell drops what it keeps of a workspace, the new one compares all messages with
// its own, channel by channel: each cell reads its stores, and only sums travel.

// checksumBatchSize is how many changes a question is about: who answers reads them in one turn among
// people's requests.
const checksumBatchSize = 5000

// checksums is what messages of some ranges come to.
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

// checksum is what the messages of a range come to. Other changes may be forgotten in one of the cells.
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
			c.Confirmed = 0 // it tells of the writing, not of the message
			buf = c.Append(buf[:0])
			_, _ = all.Write(buf) // never fails
			out.Messages++
		}
	}
	out.Sum = hex.EncodeToString(all.Sum(nil))
	return out, nil
}

// comparison is one comparing of a workspace that moved to this cell.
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

// run compares all channels that the old cell has and this one has still.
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
			if _, gone := c.local.Directory.Directory.Channel(ctx, c.place, h.Channel); problem.Is(gone, problem.NotFound) { // it was deleted since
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
				result.Differs = problem.Show(problem.New(problem.Conflict, "channel %s has other messages between rev %d and %d than the old cell: %d here, %d there",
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

// localChecksum is this cell's own, in a turn among people's requests.
func (c *comparison) localChecksum(ctx context.Context, want cellapi.CopyRange) (out cellapi.CopySum, err error) {
	done, err := c.local.Pacer.Turn(ctx, pace.Import)
	if err != nil {
		return out, err
	}
	defer done()
	return c.local.checksum(ctx, c.place, want)
}

// checksum asks the old cell.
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
		return cellapi.CopySum{}, problem.New(problem.Internal, "the old cell's sum can't be read")
	}
	return out[0], nil
}

// compare carries out StepCompare, some seconds at a time.
func (o *Orders) compare(ctx context.Context, ws topology.WorkspaceID, in cellapi.MoveOrder) (out cellapi.MoveState, err error) {
	row, err := o.target.Directory.Directory.Workspace(ctx, ws)
	if err != nil && !problem.Is(err, problem.NotFound) {
		return out, err
	}
	out = stateOf(row)
	if row.Generation != topology.Generation(in.Move) || row.State == directory.StateMoved || row.State == directory.StateDeleted { // it has gone on
		out.Compared = &cellapi.CopyCompared{Done: true}
		return out, nil
	}
	o.mu.Lock()
	if o.ctx == nil {
		o.mu.Unlock()
		return out, problem.New(problem.Unavailable, "the process is ending; ask another")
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
				err = nil // the old cell's build has no sums, or it keeps nothing of this move any more
			case err != nil:
				o.target.Log.Warn("a workspace could not be compared with what the old cell keeps; it will be again", "workspace", ws, "move", in.Move, "err", err)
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
		if o.comparisons[ws] == c { // whoever asks again has it done again
			delete(o.comparisons, ws)
		}
		o.mu.Unlock()
	case <-ctx.Done():
	}
	out.Compared = new(c.snapshot())
	return out, nil
}
