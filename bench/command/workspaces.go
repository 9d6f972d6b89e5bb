package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func workspacesCommand(e *workload.Env) *cobra.Command {
	w := workload.WorkspacesSize()
	cmd := workloadCommand(e, "workspaces", "Measure open-loop throughput over many workspaces against the same load in one", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench workspaces --workspaces 200 --sustain 10s"
	cmd.Flags().IntVar(&w.Workspaces, "workspaces", w.Workspaces, "number of workspaces, each with one channel and five connections")
	addSearchFlags(cmd, &w.Search)
	return cmd
}
