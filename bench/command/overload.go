package command

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func neighbourCommand(e *workload.Env) *cobra.Command {
	w := workload.NeighbourSize()
	cmd := workloadCommand(e, "neighbour", "Measure a light workspace while another overloads its cell", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench neighbour --only history,search --runs 1"
	cmd.Flags().StringSliceVar(&w.Kinds, "only", nil, "kinds of overload (default: "+strings.Join(workload.NeighbourKinds(), ", ")+")")
	cmd.Flags().DurationVar(&w.Duration, "sustain", w.Duration, "duration of each overload")
	return cmd
}

func overloadCommand(e *workload.Env) *cobra.Command {
	w := workload.OverloadSize()
	cmd := workloadCommand(e, "overload", "Measure a cell that is offered three times the posts that it can take", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Long = "Search for the capacity as open-loop does, and then offer a multiple of it from one workspace whose\n" +
		"clients ignore retry delays. In the part \"neighbour\", one user of another workspace posts 20 times a\n" +
		"second meanwhile. With --compare-with, an earlier build takes turns, at a multiple of its own capacity."
	cmd.Example = "  parley bench overload --only neighbour --sustain 20s --runs 3 --compare-with ./parley-previous"
	cmd.Flags().StringSliceVar(&w.Parts, "only", nil, "measurements (default: "+strings.Join(workload.OverloadParts(), ", ")+")")
	cmd.Flags().DurationVar(&w.Sustain, "sustain", w.Sustain, "duration of each overload, and of the trial that confirms the capacity")
	cmd.Flags().IntVar(&w.Rounds, "rounds", w.Rounds, "number of searches for each build's capacity")
	cmd.Flags().Float64Var(&w.Factor, "factor", w.Factor, "offered load, as a multiple of the capacity")
	cmd.Flags().IntVar(&w.Capacity, "capacity", 0, "assume this capacity in posts per second, for every build (0 = search)")
	return cmd
}

func scheduledCommand(e *workload.Env) *cobra.Command {
	w := workload.ScheduledSize()
	cmd := workloadCommand(e, "scheduled", "Measure live posts while many scheduled messages are due", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench scheduled --messages 10000 --within 6s --runs 1"
	cmd.Flags().IntVar(&w.Messages, "messages", w.Messages, "number of scheduled messages")
	cmd.Flags().DurationVar(&w.Within, "within", w.Within, "period over which the messages are due")
	return cmd
}
