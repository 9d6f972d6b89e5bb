package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func channelsCommand(e *workload.Env) *cobra.Command {
	w := workload.ChannelsSize()
	cmd := workloadCommand(e, "channels", "Measure the time to create channels with their members, with and without a standby", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench channels --runs 3 --compare-with ./parley-previous"
	cmd.Flags().IntVar(&w.Channels, "channels", w.Channels, "number of channels, created one after another")
	cmd.Flags().IntVar(&w.Members, "members", w.Members, "number of members per channel")
	return cmd
}
