package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func pushCommand(e *workload.Env) *cobra.Command {
	w := workload.PushSize()
	cmd := workloadCommand(e, "push", "Measure the latency from a post to its push notification", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench push --posts 500"
	cmd.Flags().IntVar(&w.PerS, "posts", w.PerS, "posts per second")
	cmd.Flags().IntVar(&w.Channels, "channels", w.Channels, "number of channels, each with one sender and one offline recipient")
	return cmd
}

func broadcastCommand(e *workload.Env) *cobra.Command {
	w := workload.BroadcastSize()
	cmd := workloadCommand(e, "broadcast", "Measure @channel in a large channel, and its effect on other channels", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench broadcast --members 10000 --connected 2000 --runs 1"
	cmd.Flags().IntVar(&w.Members, "members", w.Members, "number of channel members")
	cmd.Flags().IntVar(&w.Connected, "connected", w.Connected, "number of connected members; each other member has a device")
	cmd.Flags().IntVar(&w.PerS, "posts", w.PerS, "posts per second in other channels")
	return cmd
}
