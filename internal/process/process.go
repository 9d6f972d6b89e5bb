// Package process runs the operating-system processes that are drilled and measured: it
// starts them with a log of their own, knows when they are ready and what they cost, and
// ends, kills, stops and continues them, by pid, and only those that it started.
package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Config is one process.
type Config struct {
	Name    string
	Binary  string
	Args    []string
	Env     []string // beside this process's own
	LogFile string   // both outputs, appended
	Ready   func(ctx context.Context) error
	Grace   time.Duration // how long it may take to end when it is asked to; 0 = 15 s
}

// Process is one process, which may be started again after its end.
type Process struct {
	cfg Config

	mu      sync.Mutex
	cmd     *exec.Cmd
	done    chan struct{} // closed when it has ended
	exitErr error         // how it ended
}

// New checks nothing and starts nothing.
func New(cfg Config) *Process {
	if cfg.Grace == 0 {
		cfg.Grace = defaultGrace
	}
	return &Process{cfg: cfg}
}

const (
	probeInterval = 25 * time.Millisecond // how often a starting process is asked
	probeTimeout  = time.Second
	defaultGrace  = 15 * time.Second
)

// Start starts the process and waits until it is ready, it ends, or ctx does.
// One that runs is left alone.
func (p *Process) Start(ctx context.Context) error {
	done, err := p.launch()
	if err != nil {
		return fmt.Errorf("%s: %w", p.cfg.Name, err)
	}
	t := time.NewTicker(probeInterval)
	defer t.Stop()
	for {
		probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		err := p.cfg.Ready(probeCtx)
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-done:
			return fmt.Errorf("%s ended before it was ready: %w; see %s%s", p.cfg.Name, p.exitStatus(), p.cfg.LogFile, p.logTail())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w; see %s%s", p.cfg.Name, err, p.cfg.LogFile, p.logTail())
		case <-t.C:
		}
	}
}

// logTailBytes is how much of the log's end a failed start quotes.
const logTailBytes = 1 << 10

// logTail is the end of the log: where this machine is gone afterwards, it is all there is.
func (p *Process) logTail() string {
	log, err := os.Open(p.cfg.LogFile)
	if err != nil {
		return ""
	}
	defer func() { _ = log.Close() }()
	_, err = log.Seek(-logTailBytes, io.SeekEnd) // fails for a short one, which is read whole
	end, _ := io.ReadAll(io.LimitReader(log, logTailBytes))
	if _, whole, found := bytes.Cut(end, []byte("\n")); err == nil && found {
		end = whole
	}
	if len(end) == 0 {
		return ""
	}
	return ", which ends with\n" + strings.TrimRight(string(end), "\n")
}

func (p *Process) launch() (done chan struct{}, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running() {
		return p.done, nil
	}
	log, err := os.OpenFile(p.cfg.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(p.cfg.Binary, p.cfg.Args...) //nolint:noctx,gosec // it outlives the call that starts it; drills say what to run
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(os.Environ(), p.cfg.Env...)
	// It dies with this process. Pdeathsig watches the thread that forked, so that
	// thread must not end before the process does.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error, 1)
	p.cmd, p.done = cmd, make(chan struct{})
	ended := p.done
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		err := cmd.Start()
		started <- err
		if err == nil {
			err = cmd.Wait()
		}
		err = errors.Join(err, log.Close())
		p.mu.Lock()
		p.exitErr = err
		p.mu.Unlock()
		close(ended)
	}()
	if err := <-started; err != nil {
		p.done = nil // there is nothing to end
		return nil, err
	}
	return p.done, nil
}

// running reports whether the process lives. The caller holds p.mu.
func (p *Process) running() bool {
	if p.done == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

func (p *Process) exitStatus() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.exitErr == nil {
		return errors.New("with status 0")
	}
	return p.exitErr
}

// Alive is nil while the process runs, else how it ended and what it said last.
func (p *Process) Alive() error {
	p.mu.Lock()
	runs := p.running()
	p.mu.Unlock()
	if runs {
		return nil
	}
	return fmt.Errorf("%s has ended: %w; see %s%s", p.cfg.Name, p.exitStatus(), p.cfg.LogFile, p.logTail())
}

func (p *Process) signal(s syscall.Signal) (done chan struct{}, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running() {
		return nil, nil
	}
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return nil, fmt.Errorf("%s: %w", p.cfg.Name, err)
	}
	return p.done, nil
}

// Kill ends the process by SIGKILL and waits for its end.
func (p *Process) Kill() error {
	done, err := p.signal(syscall.SIGKILL)
	if done != nil {
		<-done
	}
	return err
}

// Stop ends the process by SIGTERM, and kills it if it has not ended in time.
func (p *Process) Stop() error {
	done, err := p.signal(syscall.SIGTERM)
	if done == nil || err != nil {
		return err
	}
	t := time.NewTimer(p.cfg.Grace)
	defer t.Stop()
	select {
	case <-done:
		return nil
	case <-t.C:
	}
	return errors.Join(fmt.Errorf("%s did not end within %s of SIGTERM", p.cfg.Name, p.cfg.Grace), p.Kill())
}

// Pause stops the process where it stands (SIGSTOP), and returns when each of its
// threads does stand: the signal alone lets those that run go on for a moment.
func (p *Process) Pause() error {
	p.mu.Lock()
	cmd := p.cmd
	p.mu.Unlock()
	done, err := p.signal(syscall.SIGSTOP)
	if done == nil || err != nil {
		return err
	}
	timeout := time.After(probeTimeout)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !allThreadsStopped(cmd.Process.Pid) {
		select {
		case <-done:
			return nil
		case <-timeout:
			return fmt.Errorf("%s runs on, %s after SIGSTOP", p.cfg.Name, probeTimeout)
		case <-tick.C:
		}
	}
	return nil
}

// allThreadsStopped reports whether all threads of a process are stopped. See proc(5) for
// the state's place: after the name in parentheses, which may hold any character.
func allThreadsStopped(pid int) bool {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil {
		return false
	}
	for _, f := range threads {
		b, err := os.ReadFile(f)
		if err != nil {
			continue // it has ended
		}
		_, after, _ := bytes.Cut(b[max(0, bytes.LastIndexByte(b, ')')):], []byte(") "))
		if !bytes.HasPrefix(after, []byte("T")) {
			return false
		}
	}
	return len(threads) > 0
}

// Continue lets a paused process go on.
func (p *Process) Continue() error {
	_, err := p.signal(syscall.SIGCONT)
	return err
}
