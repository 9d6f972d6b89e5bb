package files

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"syscall"

	"parley/internal/problem"
	"parley/internal/topology"
)

// ChunkSource returns the content of a chunk.
type ChunkSource func(ctx context.Context, p topology.Place, c Chunk) ([]byte, error)

// SetOtherCopy sets the source from which reads repair a damaged blob.
func (s *Service) SetOtherCopy(fetch ChunkSource) { s.otherCopy.Store(&fetch) }

// OnRepair sets a function that is told about each repaired blob. Call it before the service is used.
func (s *Service) OnRepair(report func(what string)) { s.onRepair = report }

// contentLost is part of every error for a missing or damaged blob. Do not reword it: IsContentLost
// looks for it in errors from other processes.
const contentLost = "missing from the file store"

// IsContentLost reports whether an error of ReadChunk means that the blob is missing or damaged.
func IsContentLost(err error) bool {
	return problem.Is(err, problem.Internal) && strings.Contains(problem.Show(err), contentLost)
}

func errContentLost(c Chunk, cause error) error {
	return problem.Wrap(cause, problem.Internal, "the content of file %s is corrupt or %s; ask the operator to restore it from a backup", c.File, contentLost)
}

func matches(c Chunk, data []byte) bool {
	return int64(len(data)) == c.Size && crc32.Checksum(data, crcTable()) == c.CRC
}

// copyBlob writes a chunk's blob to w, and fails afterwards if it does not match its checksum.
func (s *Service) copyBlob(ctx context.Context, w io.Writer, p topology.Place, c Chunk) error {
	body, err := s.openChunk(ctx, p, c, 0)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // it was only read
	sum := crc32.New(crcTable())
	n, err := io.Copy(w, io.TeeReader(io.LimitReader(body, c.Size), sum))
	if errors.Is(err, syscall.EIO) && s.isUnreadable(ctx, p, c) {
		return errContentLost(c, err)
	}
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "failed to read file %s from the file store", c.File)
	}
	if n != c.Size || sum.Sum32() != c.CRC {
		return errContentLost(c, nil)
	}
	return nil
}

// isUnreadable reports whether a blob opens but fails to read, as with a bad sector. A network file system that is
// down returns the same error, but then the blob does not open again.
func (s *Service) isUnreadable(ctx context.Context, p topology.Place, c Chunk) bool {
	body, err := s.openChunk(ctx, p, c, 0)
	if err != nil {
		return false
	}
	defer func() { _ = body.Close() }() // it was only read
	_, err = io.CopyN(io.Discard, body, c.Size)
	return errors.Is(err, syscall.EIO)
}

func (s *Service) readLocalBlob(ctx context.Context, p topology.Place, c Chunk) ([]byte, error) {
	data := bytes.NewBuffer(make([]byte, 0, c.Size+bytes.MinRead))
	if err := s.copyBlob(ctx, data, p, c); err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// readBlob reads a chunk into memory, and repairs it if necessary.
func (s *Service) readBlob(ctx context.Context, p topology.Place, c Chunk) ([]byte, error) {
	data, err := s.readLocalBlob(ctx, p, c)
	if IsContentLost(err) {
		if data, err = s.repair(ctx, p, c, s.otherCopy.Load()); errors.Is(err, errNotReplaced) {
			return data, nil
		}
	}
	return data, err
}

// errNotReplaced marks the error of a repair that returns the right content, but has not stored it.
var errNotReplaced = errors.New("the damaged blob was not replaced")

// repair replaces a damaged blob and returns its content. fetch may be nil.
func (s *Service) repair(ctx context.Context, p topology.Place, c Chunk, fetch *ChunkSource) (data []byte, err error) {
	if fetch != nil {
		data, err = (*fetch)(ctx, p, c)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if fetch == nil || err != nil || !matches(c, data) {
		s.metrics.damaged.WithLabelValues("lost").Inc()
		s.log.Error("blob is corrupt or missing from the file store, and no other copy supplied it; restore it from a backup", "workspace", p.Workspace, "key", blobKey(p, c), "err", err)
		return nil, errContentLost(c, err)
	}
	if err := s.WriteChunk(ctx, p, c, data); err != nil { // the next read tries again
		s.log.Error("failed to replace a damaged blob", "workspace", p.Workspace, "key", blobKey(p, c), "err", err)
		cause := errors.Join(errNotReplaced, err)
		return data, problem.Wrap(cause, problem.Unavailable, "cannot repair file %s: %s", c.File, problem.Show(err))
	}
	s.metrics.damaged.WithLabelValues("repaired").Inc()
	s.log.Warn("repaired a damaged blob from another copy; check this disk", "workspace", p.Workspace, "key", blobKey(p, c))
	if s.onRepair != nil {
		s.onRepair("a chunk of file " + string(c.File) + " came from another copy")
	}
	return data, nil
}

// openVerified is like openChunk, but verifies the whole chunk first (F5). Without memory, it reads it twice.
func (s *Service) openVerified(ctx context.Context, p topology.Place, c Chunk, offset int64) (io.ReadCloser, error) {
	release := func() {}
	if s.readAheadMemory.TryAcquire(c.Size) {
		release = func() { s.readAheadMemory.Release(c.Size) }
	} else if err := s.copyBlob(ctx, io.Discard, p, c); err == nil {
		return s.openChunk(ctx, p, c, offset)
	} else if !IsContentLost(err) {
		return nil, err
	}
	data, err := s.readBlob(ctx, p, c)
	if err != nil {
		release()
		return nil, err
	}
	return bufferedChunk{bytes.NewReader(data[min(offset, c.Size):]), release}, nil
}

type bufferedChunk struct {
	io.Reader
	release func()
}

// Close implements io.Closer.
func (b bufferedChunk) Close() error {
	b.release()
	return nil
}

// Scrub verifies every stored chunk of a workspace, and repairs damaged ones from fetch. It returns the number of
// those, and the files that stay damaged. It calls beforeRead with the size of each chunk.
func (s *Service) Scrub(ctx context.Context, p topology.Place, fetch ChunkSource, beforeRead func(bytes int) error) (repaired int, lost []topology.FileID, _ error) {
	for after := (Chunk{}); ; {
		page, err := listChunks(ctx, s.dir, p, after, pageSize)
		if err != nil || len(page) == 0 {
			return repaired, slices.Compact(lost), err
		}
		copying, err := MissingChunks(ctx, s.dir, p, after, pageSize)
		if err != nil {
			return repaired, lost, err
		}
		after = page[len(page)-1]
		for _, c := range slices.DeleteFunc(page, func(c Chunk) bool { return slices.Contains(copying, c) }) {
			switch wasDamaged, err := s.scrubChunk(ctx, p, c, fetch, beforeRead); {
			case IsContentLost(err):
				lost = append(lost, c.File)
			case err != nil:
				return repaired, lost, err
			case wasDamaged:
				repaired++
			}
		}
	}
}

func (s *Service) scrubChunk(
	ctx context.Context, p topology.Place, c Chunk, fetch ChunkSource, beforeRead func(bytes int) error,
) (wasDamaged bool, _ error) {
	if err := beforeRead(int(c.Size)); err != nil {
		return false, err
	}
	switch err := s.copyBlob(ctx, io.Discard, p, c); {
	case problem.Is(err, problem.NotFound): // the file has just been deleted
		return false, nil
	case !IsContentLost(err):
		return false, err
	}
	_, err := s.repair(ctx, p, c, &fetch)
	return true, err
}
