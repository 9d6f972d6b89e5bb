package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/migration/convoy"
)

// batchFlags holds the flags of commands that move a batch of workspaces.
type batchFlags struct {
	convoy.Pace
	throttle string
}

func (p *batchFlags) register(f *pflag.FlagSet) {
	f.IntVar(&p.AtOnce, "concurrency", convoy.AtOnceNormal, "number of concurrent moves, 1 to 20")
	f.DurationVar(&p.PauseMax, "max-pause", convoy.PauseMaxNormal, "abort a move and stop the batch if its write pause would exceed this duration")
	f.StringVar(&p.throttle, "throttle", "", "copy rate limit per move in bytes per second, e.g. 5MB")
}

func (p *batchFlags) validate() (err error) {
	if p.AtOnce < 1 || p.AtOnce > convoy.AtOnceMost {
		return cmdutil.Usagef("--concurrency: must be between 1 and %d", convoy.AtOnceMost)
	}
	if p.throttle != "" {
		p.BytesPerS, err = cmdutil.ParseRate(p.throttle)
	}
	return err
}

// replanFunc plans the remaining moves of a batch.
type replanFunc func(ctx context.Context) (*convoy.Plan, error)

// runBatch runs the moves in p with a progress bar. If the batch halts, the error contains summary,
// the reasons, and resumeCmd.
func runBatch(ctx context.Context, cmd *cobra.Command, p *convoy.Plan, replan replanFunc, summary, resumeCmd string) error {
	bar := cmdutil.NewProgress(cmd.ErrOrStderr(), "workspaces moved:", int64(p.Len()))
	begun, err := runWithFailover(ctx, p, replan, func() { bar.Add(1) })
	bar.Stop()
	if ctx.Err() != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "moves in progress continue in the background; to start the remaining moves, run: %s\n", cmdutil.WithProgramName(cmd, resumeCmd))
		return ctx.Err()
	}
	halt, halted := errors.AsType[*convoy.Halt](err)
	if err != nil && !halted {
		return err
	}
	if err := showMoves(cmd, begun); err != nil {
		return err
	}
	if halted {
		return problem.New(problem.Conflict, "%s: %s\nto resume, run: %s", summary, formatHaltReasons(halt), resumeCmd)
	}
	return nil
}

const (
	// leaderTimeout limits the wait for a new control plane leader. An election takes seconds.
	leaderTimeout = time.Minute
	// leaderPollInterval is the delay between attempts during that wait.
	leaderPollInterval = time.Second
)

// runWithFailover runs p and returns all moves that started. If the control plane loses its leader,
// it waits for a new one and replans the remaining moves.
func runWithFailover(ctx context.Context, p *convoy.Plan, replan replanFunc, moved func()) (started []*controlv1.Migration, err error) {
	var stalledAt time.Time // when the batch stopped making progress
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

// leaderless reports whether the only cause of err is an unavailable control plane.
func leaderless(err error) bool {
	if h, ok := errors.AsType[*convoy.Halt](err); ok {
		return !slices.ContainsFunc(h.Reasons, func(why error) bool { return !leaderless(why) })
	}
	return operator.KindOf(err) == problem.Unavailable
}

func formatHaltReasons(h *convoy.Halt) string {
	var lines []string
	for _, r := range h.Reasons {
		line := cmdutil.FormatError(r)
		if _, ok := errors.AsType[*convoy.Waited](r); ok {
			line += ", which exceeds --max-pause"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
