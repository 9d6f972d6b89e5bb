package controlplane

import (
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"parley/internal/disk"
	"parley/internal/problem"
)

// openLog opens the Raft log, whose writes wait while the disk is full. Raft ends the
// process when it can't store its term, and a log that could not begin its next segment
// takes nothing more until a restart. So neither sees a write fail for want of room.
func openLog(dir string, files types.VFS, meta types.MetaStore, full *disk.Patience) (*wal.WAL, error) {
	return wal.Open(dir, wal.WithMetaStore(retryMetaStore{meta, full}), wal.WithSegmentFiler(segment.NewFiler(dir, retryFS{files, full})))
}

// retryMetaStore keeps the list of segments, and Raft's term and vote.
type retryMetaStore struct {
	types.MetaStore

	full *disk.Patience
}

// CommitState implements types.MetaStore.
func (m retryMetaStore) CommitState(s types.PersistentState) error {
	return m.full.Do(func() error { return m.MetaStore.CommitState(s) })
}

// SetStable implements types.MetaStore.
func (m retryMetaStore) SetStable(key, value []byte) error {
	return m.full.Do(func() error { return m.MetaStore.SetStable(key, value) })
}

// retryFS holds the segments.
type retryFS struct {
	types.VFS

	full *disk.Patience
}

// Create implements types.VFS. It takes all of a segment's room from the disk.
func (p retryFS) Create(dir, name string, size uint64) (types.WritableFile, error) { //nolint:ireturn // as types.VFS asks
	var f types.WritableFile
	err := p.full.Do(func() (err error) {
		if f, err = p.VFS.Create(dir, name, size); disk.IsFull(err) {
			_ = p.Delete(dir, name) // what was begun is in the next try's way, if it is there
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return retryFile{f, p.full}, nil
}

// OpenWriter implements types.VFS.
func (p retryFS) OpenWriter(dir, name string) (types.WritableFile, error) { //nolint:ireturn // as types.VFS asks
	f, err := p.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return retryFile{f, p.full}, nil
}

// retryFile is a segment. Its writes need room where a file system can't give it
// beforehand.
type retryFile struct {
	types.WritableFile

	full *disk.Patience
}

// WriteAt implements io.WriterAt.
func (f retryFile) WriteAt(b []byte, at int64) (n int, err error) {
	err = f.full.Do(func() error {
		wrote, err := f.WritableFile.WriteAt(b[n:], at+int64(n))
		n += wrote
		return err
	})
	return n, err
}

// shutdownRaft ends Raft, but does not wait for a write that waits for room: no answer hangs on it.
func shutdownRaft(r *raft.Raft, full *disk.Patience) error {
	ended := make(chan error, 1)
	go func() { ended <- r.Shutdown().Error() }()
	t := time.NewTicker(diskPollInterval)
	defer t.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-t.C:
			if full.Waits() {
				return problem.New(problem.Full, "the disk of the Raft log is full: a write that waits is given up")
			}
		}
	}
}
