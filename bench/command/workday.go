package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/bench/workload"
	"parley/internal/problem"
	"parley/internal/textfile"
)

// These replace the defaults of the flags that all workloads share.
const (
	workdayRuns     = 3
	workdayWarmup   = 15 * time.Second
	workdayDuration = time.Minute
	quickDuration   = 30 * time.Second
)

// maxDefaultSeed keeps a seed short enough to type.
const maxDefaultSeed = 1_000_000

func workdayCommand(e *workload.Env) *cobra.Command {
	w, quick, workspace := workload.WorkdaySize(), false, ""
	var cmd *cobra.Command
	cmd = workloadCommand(e, "workday", "Measure a working day of 10,000 connected users who mostly read", func(ctx context.Context, e *workload.Env) (_ []workload.Row, err error) {
		runs, duration := workdayRuns, workdayDuration
		if quick {
			runs, duration = 1, quickDuration
		}
		setUnlessGiven(cmd, &e.Runs, runs, "runs")
		setUnlessGiven(cmd, &e.Warm, workdayWarmup, "warmup")
		setUnlessGiven(cmd, &e.For, duration, "duration")
		setUnlessGiven(cmd, &w.Seed, rand.Uint64N(maxDefaultSeed), "seed")
		if workspace != "" {
			if w.Cluster, err = runningCluster(cmd, workspace); err != nil {
				return nil, err
			}
		}
		return w.Run(ctx, e)
	})
	cmd.Long = "Connect a company's users to `parley serve` over TLS, and send their actions at random times, regardless\n" +
		"of the responses. Per second, 10,000 sockets send 100 posts with typing, 5 reactions, a read mark for each\n" +
		"of 1,000 deliveries, 1,000 heartbeats, 50 channel switches, 5 reconnects and 1 search. A run passes if\n" +
		"deliveries, read marks and history pages have a p99 below 200 ms, and nothing is refused or lost.\n\n" +
		"The defaults are 3 runs of 1m, after a warm-up of 15s. The first call takes minutes to create the data.\n" +
		"It stays in --dir, or else in parley/ in the user's cache directory, until you delete it.\n\n" +
		"The events slow-disk, which needs root, and starved-cpu stall a machine again and again for --duration. They\n" +
		"measure the time until 95 % of the posts in every 5s take under 200 ms. The event zone-drain puts each\n" +
		"machine into a zone, drains the one with the primaries, and measures until it is empty.\n\n" +
		"With --workspace, the load goes to your own cluster instead. The benchmark adds its users, channels and\n" +
		"messages to that workspace and leaves them there, so create one for the purpose."
	cmd.Example = "  parley bench workday --quick --compare-with ./parley-previous\n" +
		"  parley bench workday --search\n" +
		"  parley bench workday --machines 3 --event machine-loss\n" +
		"  parley bench workday --machines 3 --event slow-disk --target standby --workspaces 20 --sockets 1000\n" +
		"  parley bench workday --machines 3 --event zone-drain --workspaces 100 --sockets 3000 --users 3000\n" +
		"  parley bench workday --event seeding --load 0.02\n" +
		"  parley bench workday --workspace load-test --edge https://chat.example.com --load 2"
	f := cmd.Flags()
	f.BoolVar(&quick, "quick", false, "measure one run of 30s")
	f.Float64Var(&w.Load, "load", w.Load, "multiple of the working day's rates, except for heartbeats")
	f.BoolVar(&w.Search, "search", false, "find the highest multiple that passes, starting at --load")
	f.IntVar(&w.Machines, "machines", w.Machines, "number of servers, 1 or 3; with 3, the workspace has a standby")
	f.StringVar(&w.Event, "event", "", "disrupt the machine that serves the workspace, and measure until --duration later: machine-loss, hang, move, restart or reboot; or seeding or scrub, which measure until a standby is ready or all cells are scrubbed; or slow-disk, starved-cpu or zone-drain")
	f.StringVar(&w.Target, "target", "", "machine that slow-disk or starved-cpu hits: primary (default) or standby")
	f.BoolVar(&w.Leader, "leader", false, "make the target the Raft leader, which it otherwise is not")
	f.Uint64Var(&w.Seed, "seed", 0, "seed of the first run's stalls (default: a random one)")
	f.IntVar(&w.Workspaces, "workspaces", 1, "number of workspaces that share the users, sockets and messages")
	f.IntVar(&w.Sockets, "sockets", w.Sockets, "number of connected users; the rates are proportional to it")
	f.IntVar(&w.Users, "users", w.Users, "number of users")
	f.IntVar(&w.Messages, "messages", w.Messages, "number of earlier messages")
	f.StringVar(&workspace, "workspace", "", "workspace in a running cluster to put the load on, through the URLs in --edge")
	return cmd
}

// setUnlessGiven sets a flag's variable unless the command line has the flag.
func setUnlessGiven[T any](cmd *cobra.Command, variable *T, value T, flag string) {
	if !cmd.Flags().Changed(flag) {
		*variable = value
	}
}

// runningCluster returns the cluster that the root command's flags and the environment describe.
func runningCluster(cmd *cobra.Command, workspace string) (*workload.RunningCluster, error) {
	given := func(name string) string {
		if list, err := cmd.Flags().GetStringSlice(name); err == nil {
			return strings.Join(list, ",")
		}
		value, _ := cmd.Flags().GetString(name) // empty if the root has no such flag
		return value
	}
	c := &workload.RunningCluster{
		Workspace: workspace, Env: slices.DeleteFunc(os.Environ(), func(v string) bool { return !strings.HasPrefix(v, "PARLEY_") }),
	}
	for _, name := range []string{"data", "dev-file", "control", "ca", "edge"} {
		if value := given(name); value != "" {
			c.Flags = append(c.Flags, "--"+name, value)
		}
	}
	if allowed, _ := cmd.Flags().GetBool("plain-http"); allowed { // false if the root has no such flag
		c.Flags = append(c.Flags, "--plain-http")
	}
	if token := given("token"); token != "" { // other users can read a command line
		c.Env = append(c.Env, "PARLEY_TOKEN="+token)
	}
	for edge := range strings.FieldsFuncSeq(cmp.Or(given("edge"), os.Getenv("PARLEY_EDGE")), func(r rune) bool { return r == ',' || r == ' ' }) {
		c.Edges = append(c.Edges, strings.TrimSuffix(edge, "/"))
	}
	file := cmp.Or(given("ca"), os.Getenv("PARLEY_CA"))
	if file == "" {
		return c, nil
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if pem, err := textfile.ReadCredential(file); err != nil || !roots.AppendCertsFromPEM(pem) {
		return nil, problem.Wrap(err, problem.Invalid, "cannot read the CA certificate %s", file)
	}
	c.TLS = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	return c, nil
}
