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
		if got := e.MarkTmpfs([]Row{{Workload: "move"}})[0].Workload; got != c.workload {
			t.Errorf("%s: workload = %q, want %q", c.dir, got, c.workload)
		}
	}
}

func TestDescribeMount(t *testing.T) {
	const mountinfo = "25 1 0:22 / /run rw - tmpfs none rw\n28 1 259:2 / /data rw,relatime shared:1 - xfs /dev/nvme0n1p2 rw\n"
	for device, want := range map[string]string{"259:2": "xfs on /dev/nvme0n1p2", "259:20": "unknown"} {
		if got := describeMount(mountinfo, device); got != want {
			t.Errorf("device %s: got %q, want %q", device, got, want)
		}
	}
}
