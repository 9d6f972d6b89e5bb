package command

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"parley/chaos/drill"
	"parley/chaos/report"
	"parley/chaos/scenario"
	"parley/internal/problem"
)

// runFlags holds the flags of `parley chaos run`.
type runFlags struct {
	drill.Config

	exportFile, table, commit, rows      string
	resume, render                       bool
	dryRun, yes, throwaway, random, json bool
	allowOutage                          bool
	seed                                 uint64
	length                               time.Duration
}

func chaosRun() *cobra.Command {
	cmd := &cobra.Command{
		Use: "run [DRILL… | FILE]", Short: "Run built-in drills or a drill file",
		Long: "Inject faults while simulated users chat, then check every client's history.\n\n" +
			"Built-in drills (default: all) and --random run on a throwaway cluster of local processes. A drill file\n" +
			"runs on the configured cluster, in canary workspaces, after a confirmation. Its faults are reverted on\n" +
			"abort, Ctrl-C and `parley chaos stop`, and by a watchdog if this process is killed. Joined machines also\n" +
			"end them by themselves. Each drill writes an HTML, a JSON and a JUnit report into --dir.\n\n" +
			"Exit codes: 0 passed, 1 failed or aborted, 2 invalid file, 3 a target does not exist, 4 the cluster is\n" +
			"unhealthy or runs another drill, or a fault would cause an outage, 6 a drill file is inconclusive.",
		Example: `  # Run one built-in drill and keep its report and logs in ./drill
  parley chaos run edge-kill --dir drill

  # Preview a drill file on your cluster, then run it
  parley chaos run drill.yaml --dry-run
  parley chaos run drill.yaml

  # Combine random faults, moves and failovers
  parley chaos run --random --seed 1 --for 30m
  parley chaos run --random --machines

  # Upgrade a cluster from an earlier release to this build
  parley chaos run upgrade --old-binary ./parley-old`,
	}
	var r runFlags
	f := cmd.Flags()
	f.StringVar(&r.Dir, "dir", "", "directory for reports, histories and logs (default: a new temporary directory)")
	f.BoolVar(&r.dryRun, "dry-run", false, "list a drill file's targets and the real workspaces that could be affected; with --random, print the drill")
	f.BoolVar(&r.yes, "yes", false, "run a drill file without asking for confirmation")
	f.BoolVar(&r.allowOutage, "allow-outage", false, "inject faults even if they leave a real workspace without a copy that can serve")
	f.BoolVar(&r.throwaway, "throwaway", false, "run a drill file on a throwaway cluster with the regions eu, us and ap")
	f.BoolVar(&r.Machines, "machines", false, "with --throwaway or --random, use three machines that run parley serve instead of separate roles")
	f.BoolVar(&r.random, "random", false, "generate a drill from --seed")
	f.Uint64Var(&r.seed, "seed", 1, "seed of a random drill, or of the stalls in built-in drills (default there: a random one)")
	f.DurationVar(&r.length, "for", 5*time.Minute, "length of a random drill, or of "+drill.SaturationDrill+" (default there: 1m) or "+
		drill.MixedLoadDrill+" (2m)")
	f.BoolVar(&r.Short, "short", false, "shorten the waits of built-in drills and skip their latency budgets; with --engines, run only those that affect storage")
	f.StringVar(&r.Etcd, "etcd", "", "path to an etcd binary for the throwaway cluster (default: the etcd in this program)")
	f.StringVar(&r.OldBinary, "old-binary", "", "path to the parley binary of an earlier release, for the upgrade drill")
	f.StringVar(&r.Engines, "engines", "", "path to tools/engines/engines; the drills wipe and start its database set cell-1 for one cell (default: embedded stores)")
	f.StringVar(&r.Mailpit, "mailpit", "", "path to the mailpit binary, to receive mail over SMTP (default: installed by --engines; otherwise the cells write mail to a folder)")
	f.StringVar(&r.exportFile, "replay", "", "Slack export to replay as the traffic of built-in drills (default: synthetic messages)")
	f.Float64Var(&r.Speed, "speed", 1, "speed multiplier for the traffic of built-in drills")
	f.DurationVar(&r.Away, "outage", 0, "duration of database outages (default: 15s to 1m, depending on the drill)")
	f.StringVar(&r.table, "table", "", "Markdown file to write the results of built-in drills to")
	f.StringVar(&r.commit, "commit", "an unnamed commit", "commit to record in the results table")
	f.StringVar(&r.rows, "rows", "", "JSON file to save each drill's result in, from which --table becomes a page for the manual; requires committed code, and replaces a drill's results from another commit or other hardware")
	f.BoolVar(&r.resume, "resume", false, "skip the drills that have a result in --rows")
	f.BoolVar(&r.render, "render", false, "write the page of --table from the results in --rows, and run no drill")
	cmd.RunE = r.run
	return cmd
}

func (f *runFlags) run(cmd *cobra.Command, args []string) (err error) {
	if f.json, err = wantsJSON(cmd); err != nil {
		return err
	}
	builtinOnly := []string{"short", "old-binary", "engines", "mailpit", "replay", "speed", "outage", "commit"}
	if f.rows == "" {
		builtinOnly = append(builtinOnly, "table")
	}
	switch hasFile := slices.ContainsFunc(args, isFile); {
	case f.render:
		return f.renderPage()
	case f.random && len(args) > 0 || hasFile && len(args) > 1:
		return problem.New(problem.Invalid, "give built-in drills, one drill file or --random, but no mix of them")
	case f.random:
		if err := reject(cmd, "--random", builtinOnly...); err != nil {
			return err
		}
		return f.runRandom(cmd)
	case !hasFile:
		if err := reject(cmd, "built-in drills, which run on a throwaway cluster", "dry-run", "machines"); err != nil {
			return err
		}
		if err := f.setLength(cmd, args); err != nil {
			return err
		}
		if f.Seed = f.seed; !cmd.Flags().Changed("seed") {
			f.Seed = rand.Uint64N(maxDefaultSeed)
		}
		return f.runBuiltin(cmd, args)
	default:
		if err := reject(cmd, "a drill file", append(builtinOnly, "seed", "for", "rows", "resume")...); err != nil {
			return err
		}
		return f.runFile(cmd, args[0])
	}
}

// maxDefaultSeed keeps a seed short enough to type.
const maxDefaultSeed = 1_000_000

// setLength applies --for to the built-in drills that have a length.
func (f *runFlags) setLength(cmd *cobra.Command, names []string) error {
	switch {
	case !cmd.Flags().Changed("for"):
	case !slices.ContainsFunc(names, drill.HasLength):
		return reject(cmd, "built-in drills other than "+drill.SaturationDrill+" and "+drill.MixedLoadDrill, "for")
	case f.length < time.Second || f.length > scenario.MaxRandom:
		return problem.Field("--for", "must be between 1s and %s", scenario.MaxRandom)
	default:
		f.Length = f.length
	}
	return nil
}

// isFile tells a path from the name of a built-in drill, which has neither a dot nor a slash.
func isFile(arg string) bool { return strings.ContainsAny(arg, "./") }

func reject(cmd *cobra.Command, mode string, flags ...string) error {
	if i := slices.IndexFunc(flags, cmd.Flags().Changed); i >= 0 {
		return problem.New(problem.Invalid, "--%s does not apply to %s", flags[i], mode)
	}
	return nil
}

func (f *runFlags) runFile(cmd *cobra.Command, file string) error {
	d, err := scenario.Read(file)
	switch {
	case err != nil:
		return err
	case !f.throwaway && f.Machines:
		return problem.New(problem.Invalid, "--machines needs --throwaway; a drill file finds the machines of an existing cluster by itself")
	case !f.throwaway:
		return f.runOnCluster(cmd, d)
	case f.dryRun:
		return problem.New(problem.Invalid, "--dry-run needs an existing cluster; use `parley chaos validate` to check only the file")
	default:
		return f.runFileOnThrowaway(cmd, d)
	}
}

func (f *runFlags) runRandom(cmd *cobra.Command) error {
	if f.length < scenario.MinRandom || f.length > scenario.MaxRandom {
		return problem.Field("--for", "must be between %s and %s", scenario.MinRandom, scenario.MaxRandom)
	}
	generate := drill.Random
	if f.Machines {
		generate = drill.RandomOnMachines
	}
	source, err := generate(f.seed, f.length).Marshal()
	if err != nil {
		return err
	}
	if f.dryRun {
		_, err := cmd.OutOrStdout().Write(source)
		return err
	}
	if f.Dir, err = runDir(f.Dir); err != nil {
		return err
	}
	file := filepath.Join(f.Dir, fmt.Sprintf("random-%d.yaml", f.seed))
	if err := os.WriteFile(file, source, 0o600); err != nil {
		return err
	}
	f.throwaway = true
	return f.runFile(cmd, file)
}

// runDir creates the directory of a run, and returns its absolute path.
func runDir(dir string) (_ string, err error) {
	if dir == "" {
		dir, err = os.MkdirTemp("", "parley-chaos-")
	} else {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return "", problem.Field("--dir", "%v", err)
	}
	return filepath.Abs(dir)
}

// progressPrinter returns a function that prints a line with the elapsed time.
func progressPrinter(cmd *cobra.Command) func(string) {
	var mu sync.Mutex
	began := time.Now()
	return func(text string) {
		mu.Lock()
		defer mu.Unlock()
		s := int(time.Since(began).Seconds())
		fmt.Fprintf(cmd.ErrOrStderr(), "%2d:%02d  %s\n", s/60, s%60, text)
	}
}

// refusal says that a drill did not start, and returns the reason.
func refusal(cmd *cobra.Command, reason error) error {
	fmt.Fprintln(cmd.ErrOrStderr(), "The drill did not start. No fault was injected, and it left nothing broken.")
	return reason
}

// conclude prints the result of a drill file, and returns the error that sets the exit code. base is the path
// of its reports.
func conclude(cmd *cobra.Command, r *report.Result, base string) error {
	if err := show(cmd, r, func(w io.Writer) {
		fmt.Fprintln(w)
		_ = r.WriteText(w) // a failed write to a terminal cannot be reported
		fmt.Fprintf(w, "Report: %s.html, with .json and .junit.xml beside it\n", base)
	}); err != nil {
		return err
	}
	switch r.Verdict {
	case report.Passed:
		return nil
	case report.Inconclusive:
		return Exit{ExitInconclusive, errors.New("the drill is inconclusive")}
	default:
		return Exit{1, errors.New("the drill did not pass")}
	}
}
