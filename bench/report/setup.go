package report

import (
	"bufio"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"parley/bench/workload"
	"parley/internal/problem"
)

// setting is one fact about the code, the machine or the options. All results on a page have the
// same settings.
type setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// describeSetup returns the settings of this invocation.
func describeSetup(ctx context.Context, e *workload.Env, c Config) []setting {
	commit, changes := sourceState(ctx, e.Parley)
	setup := []setting{
		{"commit", commit},
		{"uncommitted changes", changes},
		{"CPU", fmt.Sprintf("%s, %d cores", procValue("/proc/cpuinfo", "model name"), runtime.NumCPU())},
		{"memory", memory()},
		{"system", kernel()},
		{"Go", runtime.Version()},
		{"data directory", workload.Disk(e.DataDir())},
	}
	if c.Engines {
		setup = append(setup, setting{"engines' directory", workload.Disk(workload.EnginesDir())})
	} else {
		setup = append(setup,
			setting{"earlier build", baseName(e.Before, "parley-", "not measured: make bench BEFORE=COMMIT")},
			setting{"open-loop message texts", baseName(e.Texts, "", "generated")})
	}
	runs := fmt.Sprintf("up to %d of %s each, after a warm-up of %s, unless noted under Details", e.Runs, e.For, e.Warm)
	if c.Quick {
		runs += "; **reduced sizes**"
	}
	if !e.Floor {
		runs += "; no baselines"
	}
	return append(setup, setting{"runs", runs})
}

// baseName returns the name of a file without prefix, or none if file is empty.
func baseName(file, prefix, none string) string {
	if file == "" {
		return none
	}
	return strings.TrimPrefix(filepath.Base(file), prefix)
}

const (
	unknown      = "unknown"
	commitDigits = 12
	// generatedPages is a Git pathspec that excludes the pages and their plots. Writing them does not
	// change what is measured.
	generatedPages = ":(top,exclude)docs/benchmarks*"
)

// sourceState returns the commit that the binary was built from and describes uncommitted changes.
// A binary without version control information is assumed to be built from the working tree.
func sourceState(ctx context.Context, binary string) (commit, changes string) {
	commit = buildSetting(binary, "vcs.revision")
	head, err := git(ctx, "rev-parse", "HEAD")
	switch {
	case err == nil && (commit == "" || commit == head):
		return head[:commitDigits], uncommitted(ctx)
	case len(commit) < commitDigits:
		return unknown, unknown
	case buildSetting(binary, "vcs.modified") == "true":
		return commit[:commitDigits], "**yes**"
	default:
		return commit[:commitDigits], "none"
	}
}

// uncommitted describes the changes in the working tree with a checksum, so that results from
// different edits of one commit are not mixed either.
func uncommitted(ctx context.Context) string {
	status, err := git(ctx, "status", "--porcelain", "--", ":/", generatedPages)
	if err != nil {
		return unknown
	}
	if status == "" {
		return "none"
	}
	diff, err := git(ctx, "diff", "HEAD", "--", ":/", generatedPages)
	if err != nil {
		return unknown
	}
	sum := sha256.Sum256([]byte(status + diff))
	return fmt.Sprintf("**yes** (checksum %x)", sum[:4])
}

func git(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "git", args...).Output() //nolint:gosec // the arguments are constants
	return strings.TrimSpace(string(out)), err
}

// buildSetting returns a setting that the Go toolchain recorded in a binary, or "".
func buildSetting(binary, key string) string {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}

// checkSameCommit returns an error if this program and the measured binary are known to come from
// different commits. Some workloads measure code that is linked into this program.
func checkSameCommit(binary string) error {
	self, err := os.Executable()
	if err != nil {
		return problem.Wrap(err, problem.Internal, "cannot determine the path of this executable")
	}
	own, measured := buildSetting(self, "vcs.revision"), buildSetting(binary, "vcs.revision")
	if own != "" && measured != "" && own != measured {
		return problem.New(problem.Conflict, "cannot mix commits on one page: this program is built from %.12s and %s from %.12s; rebuild both", own, binary, measured)
	}
	return nil
}

// procValue returns the first value of a key in a file of "key: value" lines.
func procValue(file, key string) string {
	f, err := os.Open(file)
	if err != nil {
		return unknown
	}
	defer func() { _ = f.Close() }() // read-only file
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if name, value, ok := strings.Cut(lines.Text(), ":"); ok && strings.TrimSpace(name) == key {
			return strings.TrimSpace(value)
		}
	}
	return unknown
}

func memory() string {
	var kib float64
	if _, err := fmt.Sscan(procValue("/proc/meminfo", "MemTotal"), &kib); err != nil {
		return unknown
	}
	return fmt.Sprintf("%.0f GiB", kib/(1<<20))
}

func kernel() string {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return runtime.GOOS
	}
	return fmt.Sprintf("%s %s %s", unix.ByteSliceToString(u.Sysname[:]), unix.ByteSliceToString(u.Release[:]), unix.ByteSliceToString(u.Machine[:]))
}
