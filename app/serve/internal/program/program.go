// Package program compares the running binary with the one that is installed at its path, and executes that one.
package program

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	machinev1 "parley/internal/gen/parley/machine/v1"
)

const (
	// runningFile stays the running binary after a package has replaced or deleted its file.
	runningFile = "/proc/self/exe"
	// runTimeout limits a command of either binary. A check of the configuration contacts buckets.
	runTimeout     = 20 * time.Second
	maxOutputBytes = 500
)

// Program is the command with which this process was started.
type Program struct {
	// ID identifies this start. The PID does not, because Exec keeps it.
	ID   string
	Path string
	args []string
}

// Locate returns the program that args started. Call it at startup, before the file can be replaced. It does not resolve
// symbolic links, because an installation may point one at another release.
func Locate(args []string) Program {
	path, err := exec.LookPath(args[0])
	if self, selfErr := os.Executable(); selfErr == nil && (err != nil || !isRunning(path)) { // a caller can pass any name
		path = self
	}
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return Program{ID: rand.Text(), Path: path, args: args[1:]}
}

func isRunning(path string) bool {
	file, err := os.Stat(path)
	running, runningErr := os.Stat(runningFile)
	return err == nil && runningErr == nil && os.SameFile(file, running)
}

// Replaced reports whether the installed binary is another file than the running one.
func (p Program) Replaced() bool { return !isRunning(p.Path) }

// Running describes the build of this process.
func (Program) Running(ctx context.Context) (*machinev1.Build, error) {
	return describe(ctx, runningFile)
}

// Installed describes the build that Exec would run.
func (p Program) Installed(ctx context.Context) (*machinev1.Build, error) {
	return describe(ctx, p.Path)
}

func describe(ctx context.Context, path string) (*machinev1.Build, error) {
	out, err := run(ctx, path, "version", "--output", "json")
	if err != nil {
		return nil, fmt.Errorf("cannot run %s: %w", path, err)
	}
	var v struct {
		Version string           `json:"version"`
		Wire    map[string]int32 `json:"wire"`
		Storage map[string]int32 `json:"storage"`
	}
	if err := json.Unmarshal(out, &v); err != nil || v.Version == "" {
		return nil, fmt.Errorf("%s is not Parley, because it prints no version", path)
	}
	return &machinev1.Build{Version: v.Version, Protocols: v.Wire, StorageFormats: v.Storage}, nil
}

// CheckConfig lets the installed binary check this process's flags, environment and configuration file.
func (p Program) CheckConfig(ctx context.Context) error {
	if _, err := run(ctx, p.Path, append(slices.Clip(p.args), "--check-config")...); err != nil {
		return fmt.Errorf("the installed version rejects the configuration: %w", err)
	}
	return nil
}

// run returns the standard output of a command. Its error has the start of the error output, without warnings.
func run(ctx context.Context, path string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...) //nolint:gosec // the operator has installed this program
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || ctx.Err() != nil {
		return out, cmp.Or(ctx.Err(), err)
	}
	text := exit.Stderr
	if _, after, found := bytes.Cut(text, []byte("error: ")); found {
		text = after
	}
	text = bytes.ToValidUTF8(text[:min(len(text), maxOutputBytes)], nil)
	return nil, errors.New(cmp.Or(strings.Join(strings.Fields(string(text)), " "), exit.Error()))
}

// parentDeathSignal is what the process gets when its parent exits. Only the first thread has it, which initializes this.
var parentDeathSignal = func() (signal int32) { //nolint:gochecknoglobals // see above
	_, _, _ = unix.Syscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0) //nolint:gosec // it cannot fail
	return signal
}()

// Exec replaces this process with the installed binary, and returns only if that fails. The PID, the arguments and the
// environment stay, so no supervisor is needed, and systemd's watchdog and notifications continue.
// env lists additional variables.
func (p Program) Exec(env ...string) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0) //nolint:gosec // not negative
	if err == nil {
		err = syscall.Exec(p.Path, append([]string{p.Path}, p.args...), append(os.Environ(), env...)) //nolint:gosec // as in run
	}
	return fmt.Errorf("cannot execute %s: %w", p.Path, err)
}
