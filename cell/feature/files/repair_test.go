package files_test

import (
	"context"
	"hash/crc32"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"parley/cell/celltest"
	"parley/cell/feature/files"
	"parley/cell/store/blob"
	"parley/internal/problem"
	"parley/internal/topology"
)

// failingDisk holds one blob, whose first reads fail with an I/O error unless it is written again.
type failingDisk struct {
	blob.Store
	content     string
	failedReads int
	opensLeft   int
	readOnly    bool
}

func (d *failingDisk) Get(context.Context, string, int64, int64) (io.ReadCloser, error) {
	if d.opensLeft--; d.opensLeft < 0 {
		return nil, problem.Wrap(syscall.EIO, problem.Unavailable, "file storage is unavailable")
	}
	if d.failedReads--; d.failedReads >= 0 {
		return io.NopCloser(iotest.ErrReader(syscall.EIO)), nil
	}
	return io.NopCloser(strings.NewReader(d.content)), nil
}

func (d *failingDisk) Put(_ context.Context, _ string, r io.Reader, _ int64) error {
	if d.readOnly {
		return syscall.EROFS
	}
	data, err := io.ReadAll(r)
	d.content, d.failedReads = string(data), 0
	return err
}

func TestScrub_TellsABadSectorFromAnOutage(t *testing.T) {
	t.Parallel()
	const content, many = "minutes of the meeting", 100
	c, place := celltest.New(t, celltest.Config{}), topology.Place{Workspace: "W1", Generation: 1}
	c.AddWorkspace(place)
	chunk := files.Chunk{
		File: "F1", Size: int64(len(content)), Blob: "0", CRC: crc32.Checksum([]byte(content), crc32.MakeTable(crc32.Castagnoli)),
	}
	c.Must(files.Update(t.Context(), c.Cache, place, func(tx *files.Tx) error {
		c.Must(tx.Put(t.Context(), files.File{ID: chunk.File, State: files.StateReady, Owner: "U1", Size: chunk.Size}))
		return tx.AddChunk(t.Context(), chunk)
	}))
	for name, tc := range map[string]struct {
		failedReads, opens    int
		otherCopy             string
		repaired, lost        int
		readOnly, unavailable bool
	}{
		"bad sector":                   {failedReads: many, opens: many, otherCopy: content, repaired: 1},
		"bad sector in the only copy":  {failedReads: many, opens: many, lost: 1},
		"repair that cannot be stored": {failedReads: many, opens: many, otherCopy: content, readOnly: true, unavailable: true},
		"one failed read":              {failedReads: 1, opens: many, unavailable: true},
		"outage during the read":       {failedReads: many, opens: 1, unavailable: true},
	} {
		disk := &failingDisk{content: content, failedReads: tc.failedReads, opensLeft: tc.opens, readOnly: tc.readOnly}
		s := files.New(files.Config{}, files.Deps{Directory: c.Cache, Blobs: disk, Now: time.Now, Log: c.Log})
		fetch := func(context.Context, topology.Place, files.Chunk) ([]byte, error) {
			return []byte(tc.otherCopy), nil
		}
		repaired, lost, err := s.Scrub(t.Context(), place, fetch, func(int) error { return nil })
		if repaired != tc.repaired || len(lost) != tc.lost || problem.Is(err, problem.Unavailable) != tc.unavailable {
			t.Errorf("%s: the scrub repaired %d, lost %v and returned %v", name, repaired, lost, err)
		}
		if got, err := s.ReadLocalChunk(t.Context(), place, chunk.File, 0, chunk.Blob); tc.repaired > 0 && string(got) != content {
			t.Errorf("%s: after the repair, a read returned %q and %v", name, got, err)
		}
	}
}
