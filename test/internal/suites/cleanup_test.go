package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// runnerTarget makes the test binary run the runner on a make target.
const runnerTarget = "SUITES_TEST_TARGET"

// litter leaves a file, a mount if it may, and three processes: an ordinary one, a suspended one, and a daemon in its
// own session that ignores SIGTERM. It writes their pids to the file "pids".
const litter = `echo data > $TMPDIR/litter.data
mkdir $TMPDIR/mount && mount --bind shared $TMPDIR/mount 2>/dev/null
sleep 600 >/dev/null 2>&1 & echo $! >> pids
sleep 600 >/dev/null 2>&1 & echo $! >> pids; kill -STOP $!
trap "$1" TERM
setsid sleep 600 >/dev/null 2>&1 & echo $! >> pids
echo started
`

// startRunner starts the runner as a process, and waits until its suite has run the script litter.
func startRunner(t *testing.T, r repository, recipe string) (cmd *exec.Cmd, rest io.Reader) {
	t.Helper()
	r.append("litter.sh", litter)
	r.append("Makefile", "litter:\n\t@"+recipe+"\n")
	cmd = exec.CommandContext(t.Context(), os.Args[0])
	cmd.Dir, cmd.Env = r.root, append(os.Environ(), runnerTarget+"=litter", "TMPDIR="+r.temp, "PARLEY_SUITE_RECORDS="+string(r.records))
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	lines := bufio.NewReader(stdout)
	for line := ""; err == nil && line != "started\n"; {
		line, err = lines.ReadString('\n')
	}
	if err != nil {
		t.Fatal(err)
	}
	return cmd, lines
}

func expectNoProcesses(t *testing.T, r repository) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(r.root, "pids"))
	if pids := strings.Fields(string(text)); len(pids) != 3 {
		t.Fatalf("the suite started %q: %v", pids, err)
	}
	for pid := range strings.FieldsSeq(string(text)) {
		if command, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(command) > 0 { // empty for a zombie
			t.Errorf("process %s is still running", pid)
		}
	}
}

func expectNoFiles(t *testing.T, r repository) {
	t.Helper()
	if entries, err := os.ReadDir(r.temp); err != nil || len(entries) > 0 {
		t.Errorf("the temporary directory has %v: %v", entries, err)
	}
	if _, err := os.Stat(filepath.Join(r.root, "shared", "shared.go")); err != nil {
		t.Errorf("the runner deleted files through a bind mount: %v", err)
	}
}

func TestInterrupt_LeavesNoProcessesOrFiles(t *testing.T) {
	for signal, trap := range map[syscall.Signal]string{syscall.SIGTERM: "''", syscall.SIGINT: "-", syscall.SIGHUP: "-"} {
		t.Run(strconv.Itoa(int(signal)), func(t *testing.T) {
			r := newRepository(t, records(t.TempDir()))
			cmd, rest := startRunner(t, r, "sh litter.sh "+trap+"; sleep 600")
			if _, err := newTempDir(r.root); err == nil || !strings.Contains(err.Error(), "other test run") {
				t.Errorf("a second run in the clone got the error %v", err)
			}
			if err := cmd.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			out, _ := io.ReadAll(rest)
			if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), string(interrupted)) {
				t.Errorf("the runner ended with %v:\n%s", err, out)
			}
			r.expect(nil, nil) // the second suite did not start
			expectNoProcesses(t, r)
			expectNoFiles(t, r)
		})
	}
}

func TestFailure_KeepsOnlyItsFilesUntilTheNextRun(t *testing.T) {
	r := newRepository(t, records(t.TempDir()))
	r.append("Makefile", "second: write\nwrite:\n\t@echo data > $$TMPDIR/second.data\n")
	cmd, rest := startRunner(t, r, "sh litter.sh -; false")
	out, _ := io.ReadAll(rest)
	if err := cmd.Wait(); err == nil || !strings.Contains(string(out), "left behind") {
		t.Errorf("the runner ended with %v:\n%s", err, out)
	}
	expectNoProcesses(t, r)
	kept, _ := filepath.Glob(filepath.Join(r.temp, "*", "*.data"))

	t.Setenv("TMPDIR", r.temp)
	next, err := newTempDir(r.root)
	if err != nil {
		t.Fatal(err)
	}
	if now, _ := filepath.Glob(filepath.Join(r.temp, "*", "*")); len(kept) != 1 || filepath.Base(kept[0]) != "litter.data" || len(now) > 0 {
		t.Errorf("the failed run kept %v, and the next run starts with %v", kept, now)
	}
	if err := removeTree(next.path); err != nil {
		t.Error(err)
	}
	expectNoFiles(t, r)
}
