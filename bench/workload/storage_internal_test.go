package workload

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMarkTmpfs(t *testing.T) {
	mounts, err := os.ReadFile("/proc/mounts")
	if err != nil || !strings.Contains(string(mounts), " /dev/shm tmpfs ") {
		t.Skip("/dev/shm is not a tmpfs")
	}
	for _, c := range []struct{ dir, storage, workload string }{
		{"/dev/shm", "on tmpfs", "move, on tmpfs"},
		{"/proc", "not on tmpfs", "move"},
		{filepath.Join(t.TempDir(), "missing"), "unknown file system", "move"},
	} {
		e := &Env{Dir: c.dir}
		if got := e.Storage(); got != c.storage {
			t.Errorf("%s: Storage() = %q, want %q", c.dir, got, c.storage)
		}
		if got := e.markTmpfs([]Row{{Workload: "move"}})[0].Workload; got != c.workload {
			t.Errorf("%s: workload = %q, want %q", c.dir, got, c.workload)
		}
	}
}
