package command

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/chaos/drill"
	"parley/chaos/swarm"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/slack"
)

// Chaos is `parley chaos`.
func Chaos() *cobra.Command {
	cmd := &cobra.Command{
		Use: "chaos", Short: "Break a cluster of real processes under load, and check that it keeps its promises",
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var short bool
	list := &cobra.Command{Use: "list", Short: "List the drills", Args: cobra.NoArgs, Run: func(cmd *cobra.Command, _ []string) {
		for _, d := range drill.Drills() {
			if d.Short || !short {
				fmt.Fprintf(cmd.OutOrStdout(), "%-23s %s\n", d.Name, d.Title)
			}
		}
	}}
	list.Flags().BoolVar(&short, "short", false, "only those of the short form on engines")
	cmd.AddCommand(list, chaosRun())
	return cmd
}

// errDrillFailed says that a drill went wrong; its line has said what.
var errDrillFailed = problem.New(problem.Internal, "not every drill is green")

func chaosRun() *cobra.Command { //nolint:gocognit // flags, and what follows from them, in a row
	var c drill.Config
	var exportFile, table, commit string
	cmd := &cobra.Command{
		Use: "run [DRILL…]", Short: "Run drills",
		Long: "run starts a cluster in --dir, runs all drills, or those named, and checks every client's history\n" +
			"after each. It needs a build with -tags failpoints, and etcd: `make e2e` sees to both.",
	}
	f := cmd.Flags()
	f.BoolVar(&c.Short, "short", false, "shorter waits, and times are not judged; on engines only the faults that stores meet")
	f.StringVar(&c.Dir, "dir", "", "directory for data, logs and histories (default: a new one)")
	f.StringVar(&c.Etcd, "etcd", "bin/etcd", "the etcd to run")
	f.StringVar(&c.Engines, "engines", "", "tools/engines/engines: the cells store in its sets cell-1 and cell-2, which must be up and empty (default: embedded stores)")
	f.StringVar(&exportFile, "replay", "", "Slack export whose conversations the swarm has (default: made up)")
	f.Float64Var(&c.Speed, "speed", 1, "how many times faster than the script")
	f.DurationVar(&c.Away, "away", 0, "how long an engine is away, in the engines' drills (default: 15 s to a minute, as each says)")
	f.StringVar(&table, "table", "", "file for the table of results")
	f.StringVar(&commit, "commit", "an unnamed commit", "what the table says was run")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if !failpoint.Enabled {
			return problem.New(problem.Unsupported, "this build can't be broken: build it with -tags failpoints, or run `make e2e`")
		}
		if c.Binary, err = os.Executable(); err != nil {
			return err
		}
		if c.Etcd, err = filepath.Abs(c.Etcd); err != nil {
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

// tableMarkers are the two lines of a page between which a command's table goes; a page without
// them is the table's alone.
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
	return os.WriteFile(file, out.Bytes(), 0o644) //nolint:gosec // a page of the docs
}

// syntheticMessages at 50 a second are ten minutes of talk, then begun anew.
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
