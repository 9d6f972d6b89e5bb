package replica

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// The rows of a file's chunks are copied with the directory, and arrive marked as missing. Each pass
// then copies the missing blobs (M6). migration/model/blobs checks the protocol.

const (
	// chunksPage is the number of blobs that are marked as stored in one transaction.
	chunksPage = 256
	// blobBytesInFlight bounds the memory of a copy. Each request counts as at least blobCost bytes,
	// which allows 32 small ones at a time.
	blobBytesInFlight = 16 << 20
	blobCost          = blobBytesInFlight / 32
)

// blob serves a chunk of a file.
func (s *Source) blob(w http.ResponseWriter, r *http.Request) {
	data, err := s.readBlob(r)
	writeBody(w, data, err)
}

func (s *Source) readBlob(r *http.Request) ([]byte, error) {
	row, err := s.authorize(r)
	if err != nil {
		return nil, err
	}
	query := r.URL.Query()
	start, err := strconv.ParseInt(query.Get("start"), 10, 64)
	if err != nil {
		return nil, problem.Field("start", "must be the offset of a chunk")
	}
	if !s.Files.HasStorage() {
		return nil, problem.New(problem.Unavailable, "a process of the source cell has no file storage; give all of its processes the same files settings")
	}
	done, err := s.throttle(row, r)
	if err != nil {
		return nil, err
	}
	done() // a time slice is exclusive, and the read mostly waits for the store
	return s.Files.ReadChunk(r.Context(), row.Place(), topology.FileID(query.Get("file")), start, query.Get("name"))
}

// copyFiles copies the missing blobs. closed means that the copy has the source cell's final rows.
func (c *copier) copyFiles(ctx context.Context, closed bool) error {
	if c.filesFinal { // the write pause does not include even one query
		return nil
	}
	if err := c.measureFiles(ctx); err != nil {
		return err
	}
	for after := (directory.Chunk{}); ; {
		missing, err := c.Directory.MissingChunks(ctx, c.place, after, chunksPage)
		if err != nil || len(missing) == 0 {
			c.filesFinal = closed && err == nil
			return err
		}
		if !c.Own.Files.HasStorage() {
			return problem.New(problem.Unsupported, "the workspace has files, but the target cell has no file storage; set files.s3 or files.dir there, then start the move again")
		}
		stored, err := c.copyBlobs(ctx, missing, closed)
		if len(stored) > 0 { // keep the progress of a failed pass
			if err := c.Directory.MarkStored(ctx, c.place, c.claim, stored); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
		after = missing[len(missing)-1]
	}
}

// measureFiles updates the progress, from which the control plane decides when to close the directory.
func (c *copier) measureFiles(ctx context.Context) error {
	total, err := c.Directory.FileUsage(ctx, c.place)
	if err != nil {
		return err
	}
	behind, err := c.Directory.MissingBytes(ctx, c.place)
	if err == nil {
		c.updateProgress(func(p *cellapi.CopyProgress) {
			p.FileBytes, p.FileBytesBehind, p.FileBytesInPass = max(total, behind), behind, behind
		})
	}
	return err
}

// copyBlobs copies blobs concurrently and returns the chunks that it has stored.
func (c *copier) copyBlobs(ctx context.Context, chunks []directory.Chunk, closed bool) (stored []directory.Chunk, _ error) {
	var mu sync.Mutex
	g, work := errgroup.WithContext(ctx)
	memory := semaphore.NewWeighted(blobBytesInFlight)
	for _, chunk := range chunks {
		cost := min(max(chunk.Size, blobCost), blobBytesInFlight)
		if c.remote.limiter.limited() { // concurrent requests would overshoot the rate
			cost = blobBytesInFlight
		}
		if memory.Acquire(work, cost) != nil {
			break
		}
		g.Go(func() error {
			defer memory.Release(cost)
			err := c.copyBlob(work, chunk)
			if problem.Is(err, problem.NotFound) && !closed { // the next pass deletes its row
				return nil
			}
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				stored = append(stored, chunk)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return stored, err
	}
	return stored, ctx.Err()
}

func (c *copier) copyBlob(ctx context.Context, chunk directory.Chunk) error {
	query := url.Values{"file": {string(chunk.File)}, "start": {strconv.FormatInt(chunk.Start, 10)}, "name": {chunk.Blob}}
	data, err := c.remote.fetch(ctx, http.MethodGet, cellapi.CopyBlob, query, nil)
	if err != nil {
		return err
	}
	c.updateProgress(func(p *cellapi.CopyProgress) {
		p.Bytes, p.FileBytesBehind = p.Bytes+chunk.Size, p.FileBytesBehind-chunk.Size
	})
	return c.Own.Files.WriteChunk(ctx, c.place, chunk, data)
}

// verifyFiles returns a mismatchError unless this cell has the content of every file.
func (c *comparison) verifyFiles(ctx context.Context) error {
	if c.local.Files == nil {
		return nil
	}
	err := c.local.Files.Verify(ctx, c.place, retryBatch)
	if problem.Is(err, problem.Internal) {
		return mismatchError("in the target cell, " + problem.Show(err))
	}
	return err
}
