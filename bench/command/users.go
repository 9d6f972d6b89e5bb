package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func presenceCommand(e *workload.Env) *cobra.Command {
	w := workload.PresenceSize()
	cmd := workloadCommand(e, "presence", "Measure presence traffic per client in a large and a small workspace", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench presence --users 1000 --baseline-users 100"
	cmd.Flags().IntVar(&w.Users, "users", w.Users, "number of users online")
	cmd.Flags().IntVar(&w.BaselineUsers, "baseline-users", w.BaselineUsers, "number of users online in the baseline")
	cmd.Flags().IntVar(&w.Subscribed, "subscribed", w.Subscribed, "number of users in each client's subscription")
	return cmd
}

func autocompleteCommand(e *workload.Env) *cobra.Command {
	w := workload.AutocompleteSize()
	cmd := workloadCommand(e, "autocomplete", "Measure user search latency in a large and a small workspace", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench autocomplete --users 5000"
	cmd.Flags().IntVar(&w.Users, "users", w.Users, "number of users")
	cmd.Flags().IntVar(&w.BaselineUsers, "baseline-users", w.BaselineUsers, "number of users in the baseline")
	return cmd
}
