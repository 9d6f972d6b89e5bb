package command

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/flagalias"
	"parley/chaos/drill"
	"parley/chaos/swarm"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/slack"
)

// Chaos returns the `parley chaos` command.
func Chaos() *cobra.Command {
	cmd := &cobra.Command{
		Use: "chaos", Short: "Inject faults into a test cluster under load and verify its invariants",
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var short bool
	list := &cobra.Command{Use: "list", Short: "List the available fault drills", Args: cobra.NoArgs, Run: func(cmd *cobra.Command, _ []string) {
		for _, d := range drill.Drills() {
			if d.Short || !short {
				fmt.Fprintf(cmd.OutOrStdout(), "%-23s %s\n", d.Name, d.Title)
			}
		}
	}}
	list.Example = "  parley chaos list"
	list.Flags().BoolVar(&short, "short", false, "list only the drills that run with --short on external databases")
	cmd.AddCommand(list, chaosRun())
	return cmd
}

// errDrillFailed reports that at least one drill failed. The details have already been printed.
var errDrillFailed = problem.New(problem.Internal, "one or more drills failed")

func chaosRun() *cobra.Command { //nolint:gocognit // linear flag handling
	var c drill.Config
	var exportFile, table, commit string
	cmd := &cobra.Command{
		Use: "run [DRILL…]", Short: "Run fault drills",
		Long: "Start a multi-process cluster in --dir, run the named drills (default: all), and check every\n" +
			"client's history after each drill. Requires etcd and a build with -tags failpoints; `make e2e`\n" +
			"provides both. The upgrade drill runs only with --old-binary, and works with any build.",
		Example: `  # Run all drills with shortened waits
  parley chaos run --short

  # Run one drill and keep its logs in ./drill
  parley chaos run lost-publish --dir drill

  # Upgrade a cluster from an earlier release to this build
  parley chaos run upgrade --old-binary ./parley-old`,
	}
	f := cmd.Flags()
	f.BoolVar(&c.Short, "short", false, "shorten waits and skip latency budgets; with --engines, run only the drills that affect storage")
	f.StringVar(&c.Dir, "dir", "", "directory for data, logs and histories (default: a new temporary directory)")
	f.StringVar(&c.Etcd, "etcd", "bin/etcd", "path to the etcd binary")
	f.StringVar(&c.OldBinary, "old-binary", "", "path to the parley binary of an earlier release, for the upgrade drill")
	f.StringVar(&c.Engines, "engines", "", "path to tools/engines/engines; cells use its database sets cell-1 and cell-2, which must be running and empty (default: embedded stores)")
	f.StringVar(&c.Mailpit, "mailpit", "", "path to the mailpit binary, to receive mail over SMTP (default: installed by --engines; otherwise the cells write mail to a folder)")
	f.StringVar(&exportFile, "replay", "", "Slack export to replay as client traffic (default: synthetic messages)")
	f.Float64Var(&c.Speed, "speed", 1, "speed multiplier for client traffic")
	f.DurationVar(&c.Away, "outage", 0, "duration of database outages (default: 15s to 1m, depending on the drill)")
	flagalias.Add(f, "outage", "away")
	f.StringVar(&table, "table", "", "Markdown file to write the results table to")
	f.StringVar(&commit, "commit", "an unnamed commit", "commit to record in the results table")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if !failpoint.Enabled && c.OldBinary == "" && !slices.Contains(args, drill.UpgradeDrill) {
			return problem.New(problem.Unsupported, "this build does not support fault injection; build with -tags failpoints or run `make e2e`")
		}
		if err := locateBinaries(&c); err != nil {
			return err
		}
		if c.Dir == "" {
			if c.Dir, err = os.MkdirTemp("", "parley-chaos-"); err != nil {
				return err
			}
		}
		c.Only, c.Out, c.Log = args, cmd.OutOrStdout(), slog.New(slog.DiscardHandler)
		if c.Script, err = loadScript(exportFile); err != nil {
			return err
		}
		results, err := drill.Run(cmd.Context(), c)
		if table != "" && len(results) > 0 {
			if err := writeResults(table, results, c, commit); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(c.Out, "data, logs and histories are in %s\n", c.Dir)
		for _, r := range results {
			if !r.OK() {
				return errDrillFailed
			}
		}
		return nil
	}
	return cmd
}

// locateBinaries resolves the paths of the programs that the drills start.
func locateBinaries(c *drill.Config) (err error) {
	if c.Binary, err = os.Executable(); err != nil {
		return err
	}
	if c.OldBinary != "" {
		if c.OldBinary, err = exec.LookPath(c.OldBinary); err != nil {
			return problem.Field("old-binary", "%v", err)
		}
	}
	c.Etcd, err = filepath.Abs(c.Etcd)
	return err
}

// tableMarkers returns the lines that delimit a command's results table in a Markdown file. A file
// without them is overwritten.
func tableMarkers(command string) (begins, ends string) {
	return "<!-- written by " + command + " -->\n", "<!-- end of " + command + " -->\n"
}

func writeResults(file string, results []drill.Result, c drill.Config, commit string) error {
	command := "make e2e"
	if c.Engines != "" {
		command = "make e2e-engines"
	}
	page, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	begins, ends := tableMarkers(command)
	before, rest, ok := strings.Cut(string(page), begins)
	earlier, after, whole := strings.Cut(rest, ends)
	if !ok || !whole {
		before, earlier, after = "", "", ""
	}
	var out bytes.Buffer
	out.WriteString(before + begins)
	if err := drill.WriteTable(&out, earlier, results, command, commit); err != nil {
		return err
	}
	out.WriteString(ends + after)
	return os.WriteFile(file, out.Bytes(), 0o644) //nolint:gosec // documentation is world-readable
}

// The synthetic script lasts ten minutes at 50 messages per second and then repeats.
const (
	syntheticMessages = 30_000
	syntheticRate     = 50
)

func loadScript(file string) (swarm.Script, error) {
	if file == "" {
		return swarm.Chatter(1, syntheticMessages, syntheticRate), nil
	}
	export, err := slack.Open(file, time.Now())
	if err != nil {
		return nil, err
	}
	script, err := swarm.Replay(export)
	return script, errors.Join(err, export.Close())
}
