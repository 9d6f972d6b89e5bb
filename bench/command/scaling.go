package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

const scalingRuns = 3

func scalingCommand(e *workload.Env) *cobra.Command {
	w := workload.Scaling{}
	var cmd *cobra.Command
	run := func(ctx context.Context, e *workload.Env) ([]workload.Row, error) {
		setUnlessGiven(cmd, &e.Runs, scalingRuns, "runs")
		return w.Run(ctx, e)
	}
	cmd = workloadCommand(e, "scaling", "Measure operations in a large, skewed workspace against a small one", run)
	cmd.Long = "Time requests and commands in two workspaces of one `parley serve`. The small one has 50 users and 20\n" +
		"channels. The large one has 30,000 users, 8,000 channels and 220,000 messages; one channel has all users,\n" +
		"and one user has 2,000 channels. Each row is a ratio of times, and its baseline is that of --compare-with.\n\n" +
		"The default is 3 runs. The first call takes minutes to create the data. It stays in --dir, or else in\n" +
		"parley/ in the user's cache directory, until you delete it."
	cmd.Example = "  parley bench scaling --compare-with ./parley-previous\n  parley bench scaling --factor 0.1 --runs 1"
	cmd.Flags().Float64Var(&w.Factor, "factor", 1, "multiple of the large workspace's size, 0 to 10")
	cmd.Flags().Float64Var(&w.MaxRestore, "max-restore", 10, "multiple of the full backup's time after which a run stops the restore")
	return cmd
}
