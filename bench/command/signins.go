package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func signInCommand(e *workload.Env) *cobra.Command {
	w := workload.SignInsSize()
	cmd := workloadCommand(e, "sign-in", "Measure the effect of simultaneous password sign-ins on posts", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench sign-in --users 500 --runs 3"
	cmd.Flags().IntVar(&w.Users, "users", w.Users, "number of users who sign in at the same time")
	cmd.Flags().IntVar(&w.PerS, "posts", w.PerS, "posts per second")
	return cmd
}
