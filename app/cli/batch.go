package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/migration/convoy"
)

// batchFlags are the flags of a command that moves many workspaces.
type batchFlags struct {
	convoy.Pace
	throttle string
}

func (p *batchFlags) register(f *pflag.FlagSet) {
	f.IntVar(&p.AtOnce, "at-once", convoy.AtOnceNormal, "how many are moved at a time: 1 to 20")
	f.DurationVar(&p.PauseMax, "pause-max", convoy.PauseMaxNormal, "a workspace whose people would wait for longer stays, and no other move begins")
	f.StringVar(&p.throttle, "throttle", "", "copy at most so many bytes a second of each, like 5MB")
}

func (p *batchFlags) validate() (err error) {
	if p.AtOnce < 1 || p.AtOnce > convoy.AtOnceMost {
		return usage("--at-once: must be 1 to %d", convoy.AtOnceMost)
	}
	if p.throttle != "" {
		p.BytesPerS, err = parseRate(p.throttle)
	}
	return err
}

// replanFunc plans what is left of a convoy.
type replanFunc func(ctx context.Context) (*convoy.Plan, error)

// runBatch moves what a plan names, with a bar. If some stay, it says what is left, and which command
// goes on with the rest.
func runBatch(ctx context.Context, cmd *cobra.Command, p *convoy.Plan, replan replanFunc, summary, resumeCmd string) error {
	bar := newProgress(cmd.ErrOrStderr(), "workspaces moved:", int64(len(p.Moves)))
	begun, err := runWithFailover(ctx, p, replan, func() { bar.add(1) })
	bar.stop()
	if ctx.Err() != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "the moves under way go on by themselves; for the rest: %s\n", withProgramName(cmd, resumeCmd))
		return ctx.Err()
	}
	halt, halted := errors.AsType[*convoy.Halt](err)
	if err != nil && !halted {
		return err
	}
	if err := show(cmd, &controlv1.ListMigrationsResponse{Migrations: begun}, migrationTable(begun...)); err != nil {
		return err
	}
	if halted {
		return problem.New(problem.Conflict, "%s: %s\nto go on: %s", summary, formatHaltReasons(halt), resumeCmd)
	}
	return nil
}

const (
	// leaderTimeout is how long the control plane may be without a leader: an election takes seconds.
	leaderTimeout = time.Minute
	// leaderPollInterval is how often it is asked meanwhile.
	leaderPollInterval = time.Second
)

// runWithFailover carries a plan out. When the control plane's leader goes, it waits for the next one,
// and goes on with the rest. It gives all moves that began.
func runWithFailover(ctx context.Context, p *convoy.Plan, replan replanFunc, moved func()) (started []*controlv1.Migration, err error) {
	var stalledAt time.Time // when nothing moved any more
	for {
		before := len(started)
		err = p.Run(ctx, func(int, int, *controlv1.Migration) { moved() })
		for _, m := range p.Moves {
			at := slices.IndexFunc(started, func(o *controlv1.Migration) bool { return o.GetNumber() == m.GetNumber() })
			switch {
			case m.GetNumber() == 0:
			case at < 0:
				started = append(started, m)
			default:
				started[at] = m
			}
		}
		if stalledAt.IsZero() || len(started) > before {
			stalledAt = time.Now()
		}
		for next := err; next != nil; p, next = replan(ctx) {
			if !leaderless(next) {
				return started, next
			}
			if time.Since(stalledAt) > leaderTimeout || sleep.For(ctx, leaderPollInterval) != nil {
				return started, err
			}
		}
		if err == nil {
			return started, nil
		}
	}
}

// leaderless reports whether a convoy halted for no other reason than that the control plane
// could not take a call.
func leaderless(err error) bool {
	if h, ok := errors.AsType[*convoy.Halt](err); ok {
		return !slices.ContainsFunc(h.Reasons, func(why error) bool { return !leaderless(why) })
	}
	return operator.KindOf(err) == problem.Unavailable
}

func formatHaltReasons(h *convoy.Halt) string {
	var lines []string
	for _, r := range h.Reasons {
		line := formatError(r)
		if _, ok := errors.AsType[*convoy.Waited](r); ok {
			line += ", longer than --pause-max"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// changePrinter prints what a drain changes.
func changePrinter(cmd *cobra.Command) convoy.Note {
	return func(done *controlv1.Done, what string) {
		if done == nil {
			fmt.Fprintln(cmd.ErrOrStderr(), what)
			return
		}
		printChange(cmd, done, what)
	}
}
