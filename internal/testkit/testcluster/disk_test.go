//go:build e2e

package testcluster_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
)

// diskDir skips the test if this host cannot mount a disk, and otherwise returns a directory with one file.
func diskDir(t *testing.T) (dir, file string) {
	t.Helper()
	if err := testcluster.CheckDisks(); err != nil {
		t.Skip(err)
	}
	dir = filepath.Join(t.TempDir(), "disk")
	testutil.Must(t, os.Mkdir(dir, 0o700))
	file = filepath.Join(dir, "file")
	testutil.Must(t, os.WriteFile(file, []byte("before"), 0o600))
	return dir, file
}

func isMounted(t *testing.T, dir string) bool {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mounts")
	testutil.Must(t, err)
	return strings.Contains(string(mounts), " "+dir+" ")
}

// startBlockedWrite returns the result of a write, which must not end at once.
func startBlockedWrite(t *testing.T, file string) <-chan error {
	t.Helper()
	f, err := os.Open(file)
	testutil.Must(t, err)
	done := make(chan error, 1)
	go func() {
		defer func() { _ = f.Close() }()
		done <- f.Chmod(0o400)
	}()
	select {
	case err := <-done:
		t.Errorf("a write to a frozen disk ended with %v", err)
		done <- err
	case <-time.After(300 * time.Millisecond):
	}
	return done
}

func TestDisk_StallsOnlyItsOwnWritesUntilClose(t *testing.T) {
	dir, file := diskDir(t)
	disk, err := testcluster.MountDisk(t.Context(), dir)
	testutil.Must(t, err)
	testutil.Must(t, disk.Freeze())
	if text, err := os.ReadFile(file); string(text) != "before" {
		t.Errorf("the disk's copy of the file has %q, %v", text, err)
	}
	done := startBlockedWrite(t, file)
	testutil.Must(t, os.WriteFile(dir+"-beside", nil, 0o600))
	testutil.Must(t, disk.Close())
	if testutil.Must(t, <-done); isMounted(t, dir) {
		t.Error("the disk is still mounted")
	}
}

// holdFrozenDisk is the main function of a process that freezes a disk, prints a line and waits for the end of its input.
func holdFrozenDisk(dir string) error {
	disk, err := testcluster.MountDisk(context.Background(), dir)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, disk.Freeze())
	_, _ = io.Copy(io.Discard, os.Stdin)
	return disk.Close()
}

func TestDisk_IsThawedAndUnmountedIfItsOwnerIsKilled(t *testing.T) {
	dir, file := diskDir(t)
	owner := exec.CommandContext(t.Context(), os.Args[0], "frozen-disk", dir)
	_, err := owner.StdinPipe()
	testutil.Must(t, err)
	out, err := owner.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, owner.Start())
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "<nil>\n" {
		t.Fatalf("the owner printed %q, %v", line, err)
	}
	done := startBlockedWrite(t, file)
	testutil.Must(t, owner.Process.Kill())
	_ = owner.Wait()
	testutil.Must(t, <-done)
	testutil.Eventually(t, "the disk is unmounted", func() bool { return !isMounted(t, dir) })
}
