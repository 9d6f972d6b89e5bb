package edge

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

func TestTransfers_AreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newTransfers(newMetrics(nil))
		user := func(n int) userKey {
			return userKey{topology.WorkspaceID(rune('A' + n*transfersPerUser/transfersPerWorkspace)), topology.UserID(rune('a' + n))}
		}
		var release func()
		for i := range transfersMax {
			var err error
			if release, err = all.acquire(t.Context(), user(i/transfersPerUser)); err != nil {
				t.Fatal(err)
			}
		}
		for who, want := range map[userKey]problem.Kind{user(0): problem.Exhausted, {"A", "new"}: problem.Exhausted, user(99): problem.Unavailable} {
			if _, err := all.acquire(t.Context(), who); !problem.Is(err, want) {
				t.Errorf("%v: %v, want %s", who, err, want)
			}
		}
		release()
		if _, err := all.acquire(t.Context(), user(99)); err != nil {
			t.Error(err)
		}

		all.memory.TryAcquire(uploadBytesMax/pageBytes - 2)
		body := bytes.NewReader(make([]byte, cellapi.ChunkBytesMax))
		c, err := all.readChunk(t.Context(), body)
		if err != nil || c.size != 2*pageBytes {
			t.Fatalf("with two free pages, a chunk has %d bytes: %v", c.size, err)
		}
		if _, err := all.readChunk(t.Context(), body); !problem.Is(err, problem.Unavailable) {
			t.Errorf("without free pages: %v", err)
		}
		c.release()
		if _, err := io.ReadAll(io.NewSectionReader(c, 0, c.size)); err == nil {
			t.Error("a released chunk is still readable")
		}
		if !all.memory.TryAcquire(2) {
			t.Error("the chunk did not return its pages")
		}
	})
}

func FuzzTusFileName(f *testing.F) {
	for _, seed := range []string{"filename YQ==", "a,name 5pel, filetype", ",, ,", "filename !"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, metadata string) {
		if name, err := tusFileName(metadata); (name == "") != problem.Is(err, problem.Invalid) {
			t.Errorf("tusFileName(%q) = %q, %v", metadata, name, err)
		}
	})
}
