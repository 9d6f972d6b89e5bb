package roles

import (
	"errors"
	"testing"
)

func TestDefaultCacheBytes_FollowsTheLowestMemoryLimit(t *testing.T) {
	const none = 0
	limit := func(mib uint64) func() (uint64, error) {
		return func() (uint64, error) {
			if mib == none {
				return 0, errors.New("no limit")
			}
			return mib << 20, nil
		}
	}
	for _, c := range []struct {
		machine, cgroup uint64
		want            int64
	}{{512, none, 64}, {16 << 10, 512, 64}, {1024, 4096, 128}, {16 << 10, none, 256}, {128, none, 32}, {none, none, 256}} {
		if got := defaultCacheBytes(limit(c.machine), limit(c.cgroup)) >> 20; got != c.want {
			t.Errorf("%d MiB of memory with a cgroup limit of %d: %d MiB, want %d", c.machine, c.cgroup, got, c.want)
		}
	}
}
