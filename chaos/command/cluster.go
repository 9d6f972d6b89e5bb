package command

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"parley/app/cli/cmdutil"
	"parley/chaos/canary"
	"parley/chaos/inject"
	"parley/chaos/runner"
	"parley/chaos/scenario"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

// connect returns the configured cluster.
func connect(cmd *cobra.Command) (cmdutil.Connection, canary.Cluster, error) {
	conn, err := cmdutil.ConnectionOf(cmd)
	if err != nil {
		return conn, canary.Cluster{}, err
	}
	api, err := conn.API()
	return conn, canary.Cluster{API: api, Edges: conn.Edges, TLS: conn.EdgeTLS}, err
}

// runOnCluster runs a drill file on the configured cluster.
func (f *runFlags) runOnCluster(cmd *cobra.Command, d *scenario.Drill) error {
	conn, cluster, err := connect(cmd)
	if err != nil && len(conn.Control) == 0 {
		return errors.Join(err, errors.New("to run the drill without a cluster of your own, add --throwaway"))
	} else if err != nil {
		return err
	}
	conn.Control = withOtherMachines(cmd.Context(), conn.Control, cluster.API)
	if cluster.API, err = conn.API(); err != nil {
		return err
	}
	host := &inject.Local{ConfigDir: d.ConfigDir}
	target := runner.Target{Cluster: cluster, Host: host, AllowOutage: f.allowOutage}
	plan, err := f.confirmedPlan(cmd, d, target)
	if err != nil {
		return refusal(cmd, err)
	}
	if f.dryRun {
		return nil
	}
	if host.LogDir, err = runDir(f.Dir); err != nil {
		return refusal(cmd, err)
	}
	dir := host.LogDir
	journal, err := inject.OpenJournal(dir, plan.Header())
	if err != nil {
		return refusal(cmd, err)
	}
	defer journal.Close()
	dismiss, err := startWatchdog(cmd, dir, conn)
	if err != nil {
		return refusal(cmd, err)
	}
	progress, base := progressPrinter(cmd), filepath.Join(dir, d.Name)
	host.Progress = progress
	progress("the journal is in " + dir + "; Ctrl-C reverts all faults")
	defer context.AfterFunc(cmd.Context(), func() { progress("interrupted; reverting all faults") })()
	result, err := plan.Run(cmd.Context(), runner.Options{Journal: journal, History: base + ".jsonl", Progress: progress})
	if dismiss(); err != nil {
		return refusal(cmd, err)
	}
	return errors.Join(result.WriteFiles(base), conclude(cmd, result, base))
}

// withOtherMachines adds the URLs of all control machines, because a fault may hit those that the operator has named.
func withOtherMachines(ctx context.Context, urls []string, api inject.API) []string {
	peers, _ := api.ListPeers(ctx, &controlv1.ListPeersRequest{}) // the plan reports a failure
	for _, p := range peers.GetPeers() {
		if p.GetMachine() != "" && p.GetApiUrl() != "" && !slices.Contains(urls, p.GetApiUrl()) {
			urls = append(slices.Clip(urls), p.GetApiUrl())
		}
	}
	return urls
}

// confirmedPlan prints the drill's plan and, unless this is a dry run, has the operator confirm it.
func (f *runFlags) confirmedPlan(cmd *cobra.Command, d *scenario.Drill, target runner.Target) (*runner.Plan, error) {
	plan, err := runner.Prepare(cmd.Context(), d, target)
	if err != nil {
		return nil, err
	}
	preview := plan.Preview()
	if f.dryRun {
		return plan, show(cmd, preview, preview.WriteText)
	}
	preview.WriteText(cmd.ErrOrStderr())
	if fmt.Fprintln(cmd.ErrOrStderr()); f.yes {
		return plan, nil
	}
	if err := confirm(cmd, d.Name); err != nil {
		return nil, err
	}
	return plan, plan.Recheck(cmd.Context()) // the answer may have taken long
}

func confirm(cmd *cobra.Command, name string) error {
	if in, ok := cmd.InOrStdin().(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return problem.New(problem.Invalid, "--yes is required when standard input is not a terminal")
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Type %s to inject these faults: ", name)
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // an error is no confirmation
		answer <- strings.TrimSpace(line)
	}()
	select {
	case <-cmd.Context().Done():
		return cmd.Context().Err()
	case line := <-answer:
		if line != name {
			return problem.New(problem.Invalid, "the input does not match %s", name)
		}
		return nil
	}
}

// startWatchdog starts `parley chaos revert --watchdog`, which shares this command's standard error.
func startWatchdog(cmd *cobra.Command, dir string, conn cmdutil.Connection) (dismiss func(), _ error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	child := exec.Command(self, "chaos", "revert", "--watchdog", dir) //nolint:noctx,gosec // it must outlive this process
	child.Env, child.Stderr = append(os.Environ(), conn.Environ()...), cmd.ErrOrStderr()
	return runner.StartWatchdog(child)
}

func chaosRevert() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revert DIR", Short: "Revert what a drill has left", Args: cobra.ExactArgs(1),
		Long: "Revert the faults and remove the canary workspaces that the journal in a drill's directory still lists,\n" +
			"then check the cluster's health. Use it after a revert has failed, or if the drill's machine went down.\n" +
			"Exits with code 1 if something is still broken.",
		Example: "  parley chaos revert ./drill",
	}
	watchdog := cmd.Flags().Bool("watchdog", false, "revert only if the parent process dies")
	_ = cmd.Flags().MarkHidden("watchdog") // the flag exists
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		conn, cluster, err := connect(cmd)
		if err != nil && len(conn.Control) > 0 { // processes and commands can be reverted without a control plane
			return err
		}
		if *watchdog {
			return watch(cmd, args[0], cluster.API)
		}
		left, err := runner.Revert(cmd.Context(), args[0], cluster.API, "")
		if err == nil {
			err = show(cmd, left, func(w io.Writer) { fmt.Fprint(w, left.Text()) })
		}
		if err == nil && len(left.Broken) > 0 {
			return Exit{1, errors.New("the cluster is not back to normal")}
		}
		return err
	}
	return cmd
}

// watch reverts a run once its runner is dead. The terminal may be gone too, so it also writes a log file.
func watch(cmd *cobra.Command, dir string, api inject.API) error {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGHUP) // unlike Ignore, this is not inherited
	fate := runner.Watch(cmd.InOrStdin(), cmd.OutOrStdout())
	if fate == "" {
		return nil
	}
	log, _ := os.Create(filepath.Join(dir, runner.WatchdogLog)) // the revert matters more than its log
	say := func(text string) {
		fmt.Fprint(log, text)
		fmt.Fprint(cmd.ErrOrStderr(), text)
	}
	say(fmt.Sprintf("\n%s watchdog: %s; reverting the drill in %s\n", time.Now().Format(time.TimeOnly), fate, dir))
	left, err := runner.Revert(context.WithoutCancel(cmd.Context()), dir, api, fate)
	if err != nil {
		left = &runner.Leftovers{Broken: []string{"unknown, because the watchdog could not revert the drill: " + err.Error()}}
	}
	say(left.Text())
	return cmp.Or(err, log.Close())
}
