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
	cmd.Example = "  parley bench overload --only throughput --sustain 20s --runs 1"
	cmd.Flags().StringSliceVar(&w.Parts, "only", nil, "measurements (default: "+strings.Join(workload.OverloadParts(), ", ")+")")
	cmd.Flags().DurationVar(&w.Duration, "sustain", w.Duration, "duration of the overload")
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
