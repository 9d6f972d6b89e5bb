package edge

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// nthUser returns a user of one of several workspaces that have usersEach users.
func nthUser(n, usersEach int) userKey {
	return userKey{topology.WorkspaceID(rune('A' + n/usersEach)), topology.UserID(rune('a' + n))}
}

func TestTransfers_AreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newTransfers(newMetrics(nil))
		var release func()
		for i := range transfersMax {
			var err error
			if release, err = all.acquire(t.Context(), all.slots, nthUser(i/transfersPerUser, transfersMax/2/transfersPerUser)); err != nil {
				t.Fatal(err)
			}
		}
		for who, want := range map[userKey]problem.Kind{{"A", "new"}: problem.Exhausted, {"Z", "new"}: problem.Unavailable} {
			if _, err := all.acquire(t.Context(), all.slots, who); !problem.Is(err, want) {
				t.Errorf("%v: %v, want %s", who, err, want)
			}
		}
		release()
		if _, err := all.acquire(t.Context(), all.slots, userKey{"Z", "new"}); err != nil {
			t.Error(err)
		}
	})
}

// trickle returns one byte every 50 seconds.
type trickle struct{}

func (trickle) Read([]byte) (int, error) { <-time.After(50 * time.Second); return 1, nil }

func TestChunks_OneUserCannotHoldAllMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, user := newTransfers(newMetrics(nil)), nthUser(0, 1)
		content := make([]byte, cellapi.ChunkBytesMax)
		read := func(who userKey, body io.Reader, want int64) *chunk {
			t.Helper()
			c, err := all.readChunk(t.Context(), who, body)
			if err != nil || c.size != want {
				t.Fatalf("a chunk has %d bytes, want %d: %v", c.size, want, err)
			}
			return c
		}
		c := read(user, io.MultiReader(bytes.NewReader(content[:3*pageBytes]), trickle{}), 3*pageBytes+1)
		c.release()
		if _, err := io.ReadAll(c.reader(t.Context())); err == nil {
			t.Error("a released chunk is still readable")
		}
		for range 2 * (chunksInFlight + 1) {
			read(user, bytes.NewReader(content), cellapi.ChunkBytesMax)
		}
		read(user, bytes.NewReader(content), pageBytes)
		read(nthUser(1, 1), bytes.NewReader(content), cellapi.ChunkBytesMax)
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
