package inject

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"parley/chaos/canary"
	"parley/chaos/scenario"
	"parley/internal/problem"
	"parley/internal/server/settings"
	"parley/internal/sleep"
	"parley/internal/testkit/process"
	"parley/internal/textfile"
)

// Host controls the processes of nodes.
//
//  1. Find returns at least one running process of the node, or an error. A rollback needs their Config.
//  2. Signal returns once the process has exited or, for scenario.Pause, is suspended.
//  3. Resume and Restart succeed if the process already runs.
type Host interface {
	Find(n Node) ([]Process, error)
	Signal(ctx context.Context, p Process, a scenario.Action) error
	Resume(p Process) error
	Restart(ctx context.Context, p Process) error
}

// Process identifies a process. On a Local host, it also says how to start it again.
type Process struct {
	Name string `json:"name"`
	PID  int    `json:"pid,omitempty"`
	// Started tells the process from a later one with the same PID.
	Started string `json:"started,omitempty"`
	Config  string `json:"config,omitempty"`
	// Program is empty if only a supervisor can restart the process.
	Program string   `json:"program,omitempty"`
	Args    []string `json:"args,omitempty"`
	Env     []string `json:"env,omitempty"`
	Dir     string   `json:"dir,omitempty"`
	Log     string   `json:"log,omitempty"`

	// namespace is a kind of namespace, such as network, that the process does not share with the runner.
	namespace string
}

// String names the process.
func (p Process) String() string {
	if p.PID == 0 {
		return "process " + p.Name
	}
	return fmt.Sprintf("process %d of %s", p.PID, p.Name)
}

// Local is the Host for processes on this machine that the runner did not start. It knows only those whose
// config file is under ConfigDir, so it cannot hit another cluster's node of the same name.
type Local struct {
	ConfigDir string
	LogDir    string // for the output of a restarted process that did not write to a file
	// Progress, if set, is told when a restart first fails. Restart keeps trying.
	Progress func(text string)
}

// Find implements Host.
func (l Local) Find(n Node) (out []Process, _ error) {
	if l.ConfigDir == "" {
		return nil, problem.New(problem.Invalid, "signals need config_dir in the drill file: the directory that contains the config files of the local processes")
	}
	dir, err := filepath.EvalSymlinks(l.ConfigDir)
	if err != nil {
		return nil, problem.New(problem.Invalid, "config_dir: %v", err)
	}
	for _, p := range configured(func(file string) bool { return strings.HasPrefix(file, strings.TrimSuffix(dir, "/")+"/") }) {
		if !p.runs(n) {
			continue
		}
		if err := syscall.Kill(p.PID, 0); err != nil {
			return nil, problem.New(problem.Denied, "cannot signal process %d of %s: %v; run the drill as its user or as root", p.PID, n, err)
		}
		p.Name = n.Name
		out = append(out, p.withStart(l.LogDir))
	}
	if len(out) > 1 && n.Role == scenario.RoleEtcd { // their names are unique only within a region
		return nil, problem.New(problem.Conflict, "%d processes under %s are named %s; narrow config_dir", len(out), l.ConfigDir, n)
	}
	if len(out) == 0 {
		return nil, problem.New(problem.NotFound, "no process on this machine runs %s with a readable config file, or the data directory of `parley serve`, under %s; for other hosts, use a command", n, l.ConfigDir)
	}
	return out, nil
}

func procFile(pid int, name string) string { return filepath.Join("/proc", strconv.Itoa(pid), name) }

// procList reads a NUL-terminated list. It is empty if the process is gone or belongs to another user.
func procList(pid int, name string) []string {
	b, err := os.ReadFile(procFile(pid, name))
	if err != nil || len(b) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

// procStatus returns the state and start time of a process, or empty strings if it has exited; see proc(5).
func procStatus(pid int) (state, started string) {
	const startTime = 19 // counted from the state, which follows the command name
	b, _ := os.ReadFile(procFile(pid, "stat"))
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(fields) <= startTime || fields[0] == "Z" || fields[0] == "X" {
		return "", ""
	}
	return fields[0], fields[startTime]
}

// configured returns the running processes that were started with an accepted config file.
func configured(accept func(file string) bool) (out []Process) {
	entries, _ := os.ReadDir("/proc") // without it, nothing is found
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		p := Process{PID: pid, Args: procList(pid, "cmdline")}
		file := flagValue(p.Args, "--config", "--config-file")
		if file == "" && p.isMachine() && p.dataSetting() != "" { // it needs no config file
			file = filepath.Join(p.dataSetting(), identityFile)
		}
		if file == "" {
			continue
		}
		if !filepath.IsAbs(file) {
			file = filepath.Join(procFile(pid, "cwd"), file)
		}
		dir, err := filepath.EvalSymlinks(filepath.Dir(file))
		p.Config = filepath.Join(dir, filepath.Base(file))
		if _, p.Started = procStatus(pid); err == nil && p.Started != "" && accept(p.Config) {
			out = append(out, p)
		}
	}
	return out
}

func flagValue(args []string, names ...string) string {
	for i, arg := range args {
		name, value, joined := strings.Cut(arg, "=")
		switch {
		case !slices.Contains(names, name):
		case joined:
			return value
		case i+1 < len(args):
			return args[i+1]
		}
	}
	return ""
}

// runs reports whether the process has the node's role and name. A flag overrides the environment, which
// overrides the config file.
func (p Process) runs(n Node) bool {
	if p.isMachine() {
		return p.Runs(n)
	}
	var config struct{ ID, Name string }
	if b, err := textfile.Read(p.Config); err != nil || settings.Unmarshal("config", string(b), &config) != nil || len(p.Args) < 2 {
		return false
	}
	if n.Role == scenario.RoleEtcd {
		return strings.HasPrefix(p.Args[1], "--config-file") && config.Name == n.Name
	}
	for _, id := range []string{flagValue(p.Args, "--id"), flagValue(procList(p.PID, "environ"), "PARLEY_ID"), config.ID} {
		if id != "" {
			return p.Args[1] == n.Role && id == n.Name
		}
	}
	return false
}

// withStart adds how to restart the process, unless systemd or another user runs it.
func (p Process) withStart(logDir string) Process {
	env := procList(p.PID, "environ")
	program, err1 := os.Readlink(procFile(p.PID, "exe"))
	dir, err2 := os.Readlink(procFile(p.PID, "cwd"))
	var owner syscall.Stat_t
	if errors.Join(err1, err2, syscall.Stat(procFile(p.PID, ""), &owner)) != nil || int(owner.Uid) != os.Geteuid() || slices.Contains(env, fmt.Sprint("SYSTEMD_EXEC_PID=", p.PID)) {
		return p
	}
	p.Program, p.Dir, p.Env, p.namespace = strings.TrimSuffix(program, " (deleted)"), dir, env, otherNamespace(p.PID)
	p.Log, _ = os.Readlink(procFile(p.PID, "fd/2")) // checked next
	if info, err := os.Stat(p.Log); err != nil || !info.Mode().IsRegular() {
		p.Log = filepath.Join(logDir, p.Name+".log")
	}
	return p
}

// otherNamespace returns a kind of namespace that a process does not share with this one, or "".
func otherNamespace(pid int) string {
	for _, ns := range []struct{ file, kind string }{{"ns/net", "network"}, {"ns/mnt", "mount"}, {"ns/pid", "PID"}} {
		theirs, err1 := os.Readlink(procFile(pid, ns.file))
		ours, err2 := os.Readlink(filepath.Join("/proc/self", ns.file))
		if errors.Join(err1, err2) == nil && theirs != ours {
			return ns.kind
		}
	}
	return ""
}

// state returns the state of the process, or "" if it has exited.
func (p Process) state() string {
	if state, started := procStatus(p.PID); started == p.Started {
		return state
	}
	return ""
}

func (p Process) send(s syscall.Signal) error {
	handle, err := os.FindProcess(p.PID) // a pidfd, so the PID cannot be reused after the check
	if err != nil {
		return err
	}
	defer func() { _ = handle.Release() }() // cannot fail on Linux
	if p.state() == "" {
		return os.ErrProcessDone
	}
	return handle.Signal(s)
}

// Signal implements Host.
func (Local) Signal(ctx context.Context, p Process, a scenario.Action) error {
	signal, want := syscall.SIGKILL, ""
	switch a {
	case scenario.Terminate:
		signal = syscall.SIGTERM
	case scenario.Pause:
		signal, want = syscall.SIGSTOP, "T"
	default:
	}
	if err := p.send(signal); err != nil {
		return fmt.Errorf("signal %s: %w", p, err)
	}
	for p.state() != want || a == scenario.Pause && !process.AllThreadsStopped(p.PID) {
		if sleep.For(ctx, 10*time.Millisecond) != nil {
			return fmt.Errorf("%s did not react to the signal in time", p)
		}
	}
	return nil
}

// Resume implements Host. A process that has exited needs no resuming.
func (Local) Resume(p Process) error {
	if err := p.send(syscall.SIGCONT); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

const (
	// startupTime is how long a restarted process must run before it counts as started.
	startupTime = time.Second
	// shutdownWait is how long Restart waits for a process that may be draining after an aborted fault.
	shutdownWait = 90 * time.Second
)

// Restart implements Host. It starts the process as it was started before, or waits for its supervisor.
func (l Local) Restart(ctx context.Context, p Process) error {
	for until := time.Now().Add(shutdownWait); p.state() != "" && time.Now().Before(until); {
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return errors.New("it may still be shutting down")
		}
	}
	reported := l.Progress == nil
	return canary.Retry(ctx, canary.Recoverable, func() error {
		if slices.ContainsFunc(configured(func(file string) bool { return file == p.Config }), func(now Process) bool { return slices.Equal(now.Args, p.Args) }) {
			return nil
		}
		if p.Program == "" {
			return errors.New("no supervisor has restarted it; start it, and give the fault a revert command")
		}
		err := p.start(ctx)
		if err != nil && !reported {
			reported = true
			l.Progress(fmt.Sprintf("cannot restart %s, retrying: %v", p.Name, err))
		}
		return err
	})
}

func (p Process) start(ctx context.Context) error {
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own descriptor
	earlier, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	cmd := &exec.Cmd{Path: p.Program, Args: p.Args, Env: append([]string{}, p.Env...), Dir: p.Dir, Stdout: log, Stderr: log, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // ProcessState has the outcome
	}()
	if err := p.updatePIDFile(cmd.Process.Pid); err != nil {
		return err
	}
	select {
	case <-exited:
		return fmt.Errorf("it exited after the restart (%s; see %s)%s", cmd.ProcessState, p.Log, outputTail(log, earlier))
	case <-ctx.Done():
	case <-time.After(startupTime):
	}
	return nil
}

// updatePIDFile keeps the file that the local Terraform modules stop a process by.
func (p Process) updatePIDFile(pid int) error {
	file := filepath.Join(filepath.Dir(p.Config), "pid")
	b, _ := os.ReadFile(file) // most processes have none
	old, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if state, _ := procStatus(old); err == nil && (old == p.PID || state == "") {
		return os.WriteFile(file, fmt.Appendln(nil, pid), 0o600)
	}
	return nil
}
