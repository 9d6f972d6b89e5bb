package command

import (
	"context"

	"github.com/spf13/cobra"

	"parley/bench/report"
	"parley/bench/workload"
	"parley/internal/problem"
)

func openLoopCommand(e *workload.Env) *cobra.Command {
	w, plot := workload.OpenLoopSize(), ""
	var cmd *cobra.Command
	cmd = workloadCommand(e, "open-loop", "Find the highest rate of independent posts with a delivery p99 under 200 ms", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) {
		if w.Rate > 0 && plot != "" {
			return nil, problem.Field("plot", "needs a search; omit --rate")
		}
		if w.Rate > 0 && !cmd.Flags().Changed("runs") {
			e.Runs = 1
		}
		rows, err := w.Run(ctx, e)
		if err != nil || plot == "" {
			return rows, err
		}
		return rows, report.WritePlot(plot, rows[0])
	})
	cmd.Long = "Post at random times (Poisson arrivals) to random channels, regardless of the server's responses, and\n" +
		"count latency from the time at which each post was scheduled. Trials of --duration search for the\n" +
		"highest rate with a delivery p99 under 200 ms. A trial of --sustain then confirms it, and must also\n" +
		"show no growing backlog of background work. With --compare-with, an earlier build takes part, and\n" +
		"both builds are also measured at the earlier one's highest rate, in --runs runs."
	cmd.Example = "  parley bench open-loop --texts export.zip --compare-with ./parley-previous --plot latency.svg\n" +
		"  parley bench open-loop --rate 1000 --duration 20s --profile 10s --profiles . --trace trace.out"
	f := cmd.Flags()
	f.IntVar(&w.Rate, "rate", 0, "measure this many posts per second for --duration, once unless --runs is set (0 = search)")
	f.BoolVar(&w.TLS, "tls", false, "connect clients over TLS")
	f.BoolVar(&w.QUIC, "quic", false, "connect the edge to the cell over QUIC, as separate processes do, instead of through memory")
	f.BoolVar(&w.Standby, "standby", false, "give the workspace a standby in another process, in both builds; --compare-with needs a build that supports standbys")
	f.StringVar(&w.Trace, "trace", "", "record an execution trace of the server in an extra run and save it to this file")
	f.DurationVar(&w.TraceDuration, "trace-duration", w.TraceDuration, "duration of the execution trace")
	f.StringVar(&plot, "plot", "", "SVG file to write the plot of latency against load to")
	addPopulationFlags(cmd, &w.Typical)
	addSearchFlags(cmd, &w.Search)
	return cmd
}

func addPopulationFlags(cmd *cobra.Command, w *workload.Typical) {
	f := cmd.Flags()
	f.IntVar(&w.Sockets, "sockets", w.Sockets, "total number of connections")
	f.IntVar(&w.Channels, "channels", w.Channels, "number of channels")
	f.IntVar(&w.Members, "members", w.Members, "members per channel")
	f.IntVar(&w.Online, "online", w.Online, "connected members per channel")
}

func addSearchFlags(cmd *cobra.Command, s *workload.Search) {
	f := cmd.Flags()
	f.DurationVar(&s.Sustain, "sustain", s.Sustain, "duration of the trial that confirms a rate")
	f.IntVar(&s.Rounds, "rounds", s.Rounds, "number of searches for each server")
	f.Uint64Var(&s.Seed, "seed", s.Seed, "seed for arrival times, channels and texts")
}
