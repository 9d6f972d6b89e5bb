// Package command implements `parley bench`, which runs workloads and prints their results.
package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"parley/bench/floor/hub"
	"parley/bench/report"
	"parley/bench/workload"
	"parley/internal/problem"
)

// Command returns the bench command. It honors the root's --output flag (table or json), if there
// is one. It must be added directly under the root, because it starts the baseline server by
// running the current executable as `bench hub`.
func Command() *cobra.Command {
	e := &workload.Env{}
	cmd := &cobra.Command{
		Use: "bench", Short: "Benchmark Parley against minimal baseline implementations",
		Long: "Start a cluster and a baseline, a minimal program that performs only the essential operation. Both\n" +
			"receive the same load in alternating runs, and the main result is the ratio between them. A lost,\n" +
			"duplicated or reordered message fails the run.",
	}
	f := cmd.PersistentFlags()
	f.IntVar(&e.Runs, "runs", 5, "number of runs each for Parley and the baseline")
	f.DurationVar(&e.Warm, "warmup", time.Second, "unmeasured warm-up time before each run")
	f.DurationVar(&e.For, "duration", 5*time.Second, "duration of each run")
	f.BoolVar(&e.Floor, "baseline", true, "also measure the baseline")
	f.DurationVar(&e.Profile, "profile", 0, "record a CPU profile of this duration in an extra run (requires the go tool)")
	f.StringVar(&e.Profiles, "profiles", "", "directory to save profiles in")
	f.StringVar(&e.Parley, "parley", "", "path to the parley binary to measure (default: this binary)")
	f.StringVar(&e.Before, "compare-with", "",
		"path to an older parley binary for workday, open-loop, overload and scaling to compare with")
	f.StringVar(&e.Texts, "texts", "", "Slack export whose message texts open-loop workloads post (default: generated texts)")
	f.StringVar(&e.Dir, "dir", "", "data directory for the clusters; its disk affects the results (default: $TMPDIR)")
	cmd.AddCommand(
		workdayCommand(e), openLoopCommand(e), fanoutCommand(e), typicalCommand(e), idleCommand(e),
		neighbourCommand(e), overloadCommand(e), scheduledCommand(e), scalingCommand(e), reportCommand(e), enginesCommand(e), hubCommand(),
	)
	return cmd
}

type runFunc = func(context.Context, *workload.Env) ([]workload.Row, error)

func fanoutCommand(e *workload.Env) *cobra.Command {
	w := workload.Fanout{}
	cmd := workloadCommand(e, "fanout", "Measure deliveries per second with all clients in one channel", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench fanout --sockets 2000 --duration 10s"
	cmd.Flags().IntVar(&w.Sockets, "sockets", 1000, "number of connections, 1 to 50,000")
	cmd.Flags().IntVar(&w.InFlight, "in-flight", 16, "number of concurrent posts")
	cmd.Flags().BoolVar(&w.TLS, "tls", false, "connect clients over TLS, to Parley and to the baseline")
	return cmd
}

func typicalCommand(e *workload.Env) *cobra.Command {
	w := workload.TypicalSize()
	cmd := workloadCommand(e, "typical", "Measure posts per second with a fixed number in flight (closed loop), at under 200 ms latency", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench typical --runs 3 --duration 10s"
	addPopulationFlags(cmd, &w)
	return cmd
}

func idleCommand(e *workload.Env) *cobra.Command {
	w := workload.Idle{}
	cmd := workloadCommand(e, "idle", "Measure memory per idle connection", func(ctx context.Context, e *workload.Env) ([]workload.Row, error) { return w.Run(ctx, e) })
	cmd.Example = "  parley bench idle --sockets 1000 --channels 10"
	cmd.Flags().IntVar(&w.Sockets, "sockets", 5000, "number of connections, a multiple of 100")
	cmd.Flags().IntVar(&w.Channels, "channels", 10, "subscribed channels per connection")
	cmd.Flags().BoolVar(&w.TLS, "tls", false, "also measure TLS connections")
	return cmd
}

// workloadCommand returns a command that runs one workload and prints its results.
func workloadCommand(e *workload.Env, use, short string, do runFunc) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		line, err := prepare(cmd, e)
		if err != nil {
			return err
		}
		rows, err := do(cmd.Context(), e)
		line.clear()
		if err != nil {
			return err
		}
		rows = e.MarkTmpfs(rows)
		if o := cmd.Flags().Lookup("output"); o != nil && o.Value.String() == "json" {
			err = report.JSON(cmd.OutOrStdout(), rows)
		} else {
			err = report.Table(cmd.OutOrStdout(), rows)
		}
		if err != nil {
			return err
		}
		return report.Faults(rows)
	}
	return cmd
}

// prepare fills in the defaults of e, validates it, and returns its status line.
func prepare(cmd *cobra.Command, e *workload.Env) (*statusLine, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot determine the path of this executable")
	}
	e.Parley = cmp.Or(e.Parley, self)
	e.Hub = []string{self, "bench", "hub"}
	l := newStatusLine(cmd.ErrOrStderr())
	e.Say = l.update
	return l, e.Validate()
}

// addEtcdFlag adds --etcd, for workloads that run cells as separate processes.
func addEtcdFlag(cmd *cobra.Command, e *workload.Env) {
	cmd.Flags().StringVar(&e.Etcd, "etcd", "bin/etcd", "path to the etcd binary")
}

func hubCommand() *cobra.Command {
	c := hub.Config{}
	cmd := &cobra.Command{Use: "hub", Short: "Run the baseline fan-out server", Args: cobra.NoArgs, Hidden: true}
	cmd.Example = "  parley bench hub --listen 127.0.0.1:9000"
	cmd.Flags().StringVar(&c.Addr, "listen", "127.0.0.1:0", "IPv4 address and port to listen on")
	cmd.Flags().StringVar(&c.Sync, "sync", "", "sync posts to this file before delivering them")
	cmd.Flags().StringVar(&c.TLSDir, "tls-dir", "", "serve TLS with the certificate in this directory")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return hub.Run(cmd.Context(), c, func(addr string) { fmt.Fprintln(cmd.OutOrStdout(), "hub at "+addr) })
	}
	return cmd
}
