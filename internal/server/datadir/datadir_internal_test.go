package datadir

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
	"parley/internal/testkit/testutil"
)

const serviceUID = 54321

// newDataDir makes a new directory the current one, and creates the data directory "disk" and a link "data" to it.
func newDataDir(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	testutil.Must(t, os.MkdirAll("disk/certs", 0o700))
	testutil.Must(t, os.Mkdir("disk/lost+found", 0))
	testutil.Must(t, os.WriteFile("disk/certs/key.pem", nil, 0o400))
	testutil.Must(t, os.WriteFile("disk/raft.db", nil, 0o600))
	testutil.Must(t, os.Symlink("disk", "data"))
	if os.Geteuid() == 0 {
		for _, name := range []string{".", "disk", "disk/certs", "disk/certs/key.pem", "disk/raft.db"} {
			testutil.Must(t, os.Chown(name, serviceUID, -1))
		}
	}
}

// checkAsService runs the check without root's access to all files.
func checkAsService(t *testing.T, dir string) error {
	t.Helper()
	c := checker{key: "data", dir: dir, uid: os.Geteuid()}
	if c.uid == 0 {
		runtime.LockOSThread() // the file system user ID belongs to the thread
		defer runtime.UnlockOSThread()
		c.uid = serviceUID
		testutil.Must(t, unix.Setfsuid(serviceUID))
		defer func() { testutil.Must(t, unix.Setfsuid(0)) }()
	}
	return c.check()
}

func TestCheck(t *testing.T) {
	chmod := func(name string, mode os.FileMode) func() error { return func() error { return os.Chmod(name, mode) } }
	chown := func(name string) func() error { return func() error { return os.Chown(name, 0, -1) } }
	for name, c := range map[string]struct {
		dir, want string
		change    func() error
		needsRoot bool
	}{
		"usable":              {dir: "data"},
		"new":                 {dir: "data/a/b"},
		"below a file":        {dir: "data/raft.db/a", want: "data/raft.db is not a directory"},
		"read-only file":      {dir: "data", change: chmod("disk/raft.db", 0o400), want: "cannot write data/raft.db, although"},
		"unreadable key":      {dir: "data", change: chmod("disk/certs/key.pem", 0), want: "cannot read data/certs/key.pem"},
		"read-only parent":    {dir: "data/lost+found/a", want: "cannot create data/lost+found/a: data/lost+found belongs to user"},
		"link without target": {dir: "data", change: func() error { return os.Rename("disk", "gone") }, want: "symbolic link data to disk"},
		"root's directory":    {dir: "data", change: chown("disk"), needsRoot: true, want: "cannot read data, which belongs to user root"},
		"root's subdirectory": {dir: "data", change: chown("disk/certs"), needsRoot: true, want: "data/certs, which belongs to user root"},
		"root's file":         {dir: "data", change: chown("disk/raft.db"), needsRoot: true, want: "run `chown -R 54321 /"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.needsRoot && os.Geteuid() != 0 {
				t.Skip("only root can change a file's owner")
			}
			newDataDir(t)
			if c.change != nil {
				testutil.Must(t, c.change())
			}
			err := checkAsService(t, c.dir)
			if problem.Is(err, problem.Invalid) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestCheckRoot(t *testing.T) {
	newDataDir(t)
	testutil.Must(t, CheckRoot("data", "new"))
	testutil.Must(t, CheckRoot("data", t.TempDir()))
	err := CheckRoot("data", "data")
	if (err != nil) != (os.Geteuid() == 0) || err != nil && !strings.Contains(err.Error(), "/disk` if") {
		t.Errorf("as user %d: %v", os.Geteuid(), err)
	}
}

func TestWalk_StopsAtItsBudget(t *testing.T) {
	const budget = 40
	dir := t.TempDir()
	for _, subdir := range []string{"a", "b"} {
		testutil.Must(t, os.Mkdir(filepath.Join(dir, subdir), 0o700))
		for i := range 2 * budget {
			testutil.Must(t, os.WriteFile(filepath.Join(dir, subdir, strconv.Itoa(i)), nil, 0o600))
		}
	}
	if checked, err := (checker{dir: dir}).walk(dir, budget); err != nil || checked != budget {
		t.Errorf("checked %d entries (%v), want %d", checked, err, budget)
	}
}
