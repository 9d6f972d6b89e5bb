package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/workload"
)

func transferCommand(e *workload.Env) *cobra.Command {
	w := workload.TransferSize()
	cmd := workloadCommand(e, "transfer", "Measure file transfers against raw HTTP/3, and their effect on posts", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench transfer --bytes 100000000 --runs 3"
	cmd.Flags().Int64Var(&w.Bytes, "bytes", w.Bytes, "size of the file")
	cmd.Flags().IntVar(&w.PerS, "posts", w.PerS, "posts per second")
	return cmd
}

func uploadMemoryCommand(e *workload.Env) *cobra.Command {
	w := workload.UploadMemorySize()
	cmd := workloadCommand(e, "upload-memory", "Measure the extra memory that a large upload needs", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench upload-memory --runs 1"
	cmd.Flags().Int64Var(&w.Bytes, "bytes", w.Bytes, "size of the file")
	return cmd
}
