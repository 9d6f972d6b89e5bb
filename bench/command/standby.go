package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func standbyCommand(e *workload.Env) *cobra.Command {
	w := workload.StandbySize()
	cmd := workloadCommand(e, "standby", "Measure open-loop throughput and post latency with and without a standby", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench standby --round-trip 80ms --runs 3"
	cmd.Flags().IntVar(&w.Sockets, "sockets", w.Sockets, "total number of connections")
	cmd.Flags().IntVar(&w.Channels, "channels", w.Channels, "number of channels")
	cmd.Flags().DurationVar(&w.RoundTrip, "round-trip", w.RoundTrip, "simulated round-trip time between the regions")
	addSearchFlags(cmd, &w.Search)
	return cmd
}
