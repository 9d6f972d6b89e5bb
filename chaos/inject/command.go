package inject

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"parley/chaos/scenario"
	"parley/internal/operator"
)

const (
	outputTailBytes = 500
	// CheckTimeout bounds a command that only checks something.
	CheckTimeout = 30 * time.Second
)

// Exec runs a command in dir, without a shell. When ctx is done, it kills the command with its children.
// Its error quotes the end of the output.
func Exec(ctx context.Context, dir string, c scenario.Command) error {
	return execute(ctx, dir, c, func(int) {})
}

// execute is Exec that passes the command's process group to started.
func execute(ctx context.Context, dir string, c scenario.Command, started func(group int)) error {
	// Unlike a pipe, a file lets a background child outlive the command.
	out, err := os.CreateTemp("", "parley-chaos-output-")
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }() // only read from here
	if err := os.Remove(out.Name()); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, c[0], c[1:]...) //nolint:gosec // the drill's author chooses the command
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, out, out
	// Its own session shields a revert from Ctrl-C. Pdeathsig keeps an injection from finishing after the
	// watchdog's revert, and is tied to this thread.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err = cmd.Start(); err == nil {
		started(cmd.Process.Pid)
		err = cmd.Wait()
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("`%s` was stopped: %w%s", c, ctx.Err(), outputTail(out, 0))
	default:
		return fmt.Errorf("`%s` failed: %w%s", c, err, outputTail(out, 0))
	}
}

// outputTail quotes the end of what was written to f after an offset.
func outputTail(f *os.File, from int64) string {
	size, _ := f.Seek(0, io.SeekEnd) // the output is optional
	b := make([]byte, min(max(size-from, 0), outputTailBytes))
	n, _ := f.ReadAt(b, size-int64(len(b)))
	words := strings.FieldsFunc(strings.ToValidUTF8(string(b[:n]), ""), func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
	if len(words) == 0 {
		return ""
	}
	return ": " + strings.Join(words, " ")
}

// holds runs a verify command. It returns an error if the command gave no answer.
func holds(ctx context.Context, dir string, c scenario.Command) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	err := Exec(ctx, dir, c)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return false, nil
	}
	return err == nil, err
}

// commands are a fault's commands for one target.
type commands struct {
	target                 Node
	inject, verify, revert scenario.Command
	undo                   int // the ID in the journal
}

// commandsFor expands the commands of a fault for each node, or once if it has no target.
func commandsFor(f scenario.Fault, nodes []Node) (out []commands, _ error) {
	if f.Target == nil {
		return []commands{{inject: f.Inject, verify: f.Verify, revert: f.Revert}}, nil
	}
	for _, n := range nodes {
		inject, err1 := f.Inject.Expand(n.placeholders())
		verify, err2 := f.Verify.Expand(n.placeholders())
		revert, err3 := f.Revert.Expand(n.placeholders())
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, fmt.Errorf("%s: %w", n, err)
		}
		out = append(out, commands{target: n, inject: inject, verify: verify, revert: revert})
	}
	return out, nil
}

// Commands returns the command lines that a step may run, each with its purpose.
func (s Step) Commands() (lines []string, _ error) {
	all, err := commandsFor(s.Fault, s.Targets)
	for _, c := range all {
		for i, command := range []scenario.Command{c.inject, c.verify, c.revert} {
			if command != nil {
				lines = append(lines, []string{"inject: ", "verify: ", "revert: "}[i]+command.String())
			}
		}
	}
	return lines, err
}

// runCommands injects the engineer's own fault into all targets at once.
func (j *injection) runCommands(ctx context.Context) error {
	all, err := commandsFor(j.Fault, j.nodes)
	if err != nil {
		return err
	}
	observers := make([]func(context.Context) string, len(all))
	for i, c := range all {
		if observers[i], err = j.observer(ctx, c); err != nil {
			return err
		}
	}
	for i, c := range all {
		broken := fmt.Sprintf("fault %s may still be in effect", j.Step)
		if j.Target != nil {
			broken += " on " + c.target.String()
		}
		if err := j.beforeChange(Undo{Broken: broken, Command: c.revert, Verify: c.verify, Dir: j.Dir}); err != nil {
			return err
		}
		all[i].undo = j.undos[i]
	}
	seen := make([]string, len(all))
	j.observe = func(ctx context.Context) string {
		for i, observe := range observers {
			if seen[i] == "" {
				seen[i] = observe(ctx)
			}
		}
		if slices.Contains(seen, "") {
			return ""
		}
		return strings.Join(seen, "; ")
	}
	return concurrently(all, func(c commands) error {
		defer j.Journal.setInjecting(c.undo, 0)
		return execute(ctx, j.Dir, c.inject, func(group int) { j.Journal.setInjecting(c.undo, group) })
	})
}

// observer returns a function that looks for evidence of the fault on one target. Only a change from the
// state before the injection counts.
func (j *injection) observer(ctx context.Context, c commands) (func(context.Context) string, error) {
	if c.verify != nil {
		already, err := holds(ctx, j.Dir, c.verify)
		if already {
			err = fmt.Errorf("`%s` succeeds before the injection, so it proves nothing; it must succeed only while the fault is in effect", c.verify)
		}
		return func(ctx context.Context) string {
			if ok, _ := holds(ctx, j.Dir, c.verify); ok { // no answer is no evidence
				return fmt.Sprintf("`%s` succeeded only after the injection", c.verify)
			}
			return ""
		}, err
	}
	n := c.target
	before, _ := Survey(ctx, j.API) // if it fails, the node's health is no evidence
	closed := j.ClosedSockets(n.URL)
	return func(ctx context.Context) string {
		if now := j.ClosedSockets(n.URL); n.URL != "" && now > closed {
			return fmt.Sprintf("%d sockets closed at %s", now-closed, n)
		}
		switch inv, err := Survey(ctx, j.API); {
		case !before.Healthy(n) || ctx.Err() != nil:
		case err == nil && inv.down(n):
			return "the control plane saw " + n.String() + " become unhealthy"
		case n.Role == scenario.RoleControl && operator.Silent(err):
			return "the control plane stopped responding"
		}
		return ""
	}, nil
}
