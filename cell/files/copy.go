package files

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"strings"

	"golang.org/x/sync/errgroup"

	"parley/cell/blob"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

// ReadChunk returns a chunk's blob for the target cell of a move. It returns NotFound if the file has
// been deleted.
func (s *Service) ReadChunk(ctx context.Context, p topology.Place, id topology.FileID, start int64, name string) ([]byte, error) {
	c, err := s.dir.ChunkAt(ctx, p, id, start)
	if err != nil {
		return nil, err
	}
	if c.Blob != name {
		return nil, errNoFile()
	}
	data, err := s.readBlob(ctx, p, c)
	if err != nil {
		return nil, blob.WithReason(err)
	}
	if int64(len(data)) < c.Size {
		s.log.Error("blob is truncated in the file store; restore it from a backup", "workspace", p.Workspace, "key", blobKey(p, c))
		return nil, problem.New(problem.Internal, "file %s is corrupt: part of its content is %s; restore it from a backup or delete its message", id, contentLost)
	}
	s.metrics.bytes.WithLabelValues("read").Add(float64(c.Size))
	return data, nil
}

// contentLost is part of every error for a missing or truncated blob. Do not reword it: IsContentLost
// looks for it in errors from other processes.
const contentLost = "missing from the file store"

// IsContentLost reports whether an error of ReadChunk means that the blob is missing or truncated.
func IsContentLost(err error) bool {
	return problem.Is(err, problem.Internal) && strings.Contains(problem.Show(err), contentLost)
}

// HasStorage reports whether the cell can store files.
func (s *Service) HasStorage() bool { return s != nil && s.blobs != nil }

// WriteChunk verifies and stores the blob of a copied chunk.
func (s *Service) WriteChunk(ctx context.Context, p topology.Place, c directory.Chunk, data []byte) error {
	if int64(len(data)) != c.Size || crc32.Checksum(data, crcTable()) != c.CRC {
		return problem.New(problem.Internal, "file %s is corrupt in the source cell; restore it from a backup or delete its message", c.File)
	}
	s.metrics.bytes.WithLabelValues("write").Add(float64(c.Size))
	return s.metrics.countStoreError(ctx, blob.WithReason(s.blobs.Put(ctx, blobKey(p, c), bytes.NewReader(data), c.Size)))
}

// verifyConcurrency limits the concurrent reads of Verify.
const verifyConcurrency = 16

// Verify reads the last byte of every chunk of a workspace. It returns an Internal error for the first
// file that has a missing or truncated blob. It runs each batch through retry.
func (s *Service) Verify(ctx context.Context, p topology.Place, retry func(context.Context, func() error) error) error {
	for after := (directory.Chunk{}); ; {
		var page []directory.Chunk
		err := retry(ctx, func() (err error) {
			if page, err = s.dir.Chunks(ctx, p, after, pageSize); err != nil {
				return err
			}
			g, work := errgroup.WithContext(ctx)
			g.SetLimit(verifyConcurrency)
			for _, c := range page {
				g.Go(func() error { return s.verifyChunk(work, p, c) })
			}
			return g.Wait()
		})
		if err != nil || len(page) == 0 {
			return err
		}
		after = page[len(page)-1]
	}
}

func (s *Service) verifyChunk(ctx context.Context, p topology.Place, c directory.Chunk) error {
	body, err := s.openChunk(ctx, p, c, c.Size-1)
	if problem.Is(err, problem.NotFound) { // the file has just been deleted
		return nil
	}
	if err != nil {
		return blob.WithReason(err)
	}
	defer func() { _ = body.Close() }() // it was only read
	n, err := io.Copy(io.Discard, body)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "failed to read file %s from the file store", c.File)
	}
	if n != 1 {
		return problem.New(problem.Internal, "the content of file %s has the wrong size in the file store", c.File)
	}
	return nil
}
