package cluster

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/internal/bundle"
	"parley/internal/problem"
	"parley/internal/server/diagnostics"
)

func debugCommand() *cobra.Command {
	return cmdutil.Group("debug", "Collect data for troubleshooting", debugBundle())
}

// bundleOutput is the JSON output of `debug bundle`.
type bundleOutput struct {
	File string `json:"file"`
	bundle.Manifest
}

func debugBundle() *cobra.Command {
	cmd := &cobra.Command{
		Use: "bundle [FILE]", Short: "Save the cluster's status and every machine's log, metrics and profiles", Args: cobra.MaximumNArgs(1),
		Long: "Write a .tar.gz archive with the cluster's status, events, cells and moves, and with the version, settings,\n" +
			"recent log, metrics and Go profiles of every machine that responds. It needs no leader. FILE must not exist,\n" +
			"and defaults to parley-debug-TIME.tar.gz.\n\n" +
			"The archive has no secrets and no message text. It does have the names of workspaces and machines, user IDs\n" +
			"and IP addresses, so only you can read the file.\n\n" +
			"Exits with code 1 if the archive lacks something, which its manifest.json lists with the reason, and with 5\n" +
			"if nothing responds. Requires the scope all.",
		Example: "  parley debug bundle\n  parley debug bundle incident.tar.gz --cpu-profile 30s",
	}
	cpuProfile := cmd.Flags().Duration("cpu-profile", 5*time.Second, "duration of the CPU profiles, up to 1m; 0 omits them")
	timeout := cmd.Flags().Duration("timeout", 3*time.Minute, "write what has arrived after this time")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *cpuProfile < 0 || *cpuProfile > diagnostics.MaxCPUProfile {
			return cmdutil.Usagef("--cpu-profile: must be between 0 and 1m")
		}
		if *timeout <= *cpuProfile {
			return cmdutil.Usagef("--timeout: must be longer than --cpu-profile, which is %s", *cpuProfile)
		}
		created := time.Now()
		out := bundleOutput{File: bundle.Name(created) + ".tar.gz"}
		if len(args) > 0 {
			out.File = args[0]
		}
		if out.File == "" || out.File == "-" {
			return cmdutil.Usagef("FILE must be the name of a file")
		}
		if _, err := os.Lstat(out.File); err == nil {
			return problem.New(problem.Conflict, "%s already exists; choose another name", out.File)
		}
		err := cmdutil.WriteWholeFile(out.File, func(file io.Writer) (err error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), *timeout)
			defer cancel()
			c := collector{cmd: cmd, archive: bundle.NewWriter(file, created, cmd.Root().Version), cpuProfile: *cpuProfile}
			out.Manifest, err = c.run(ctx)
			return err
		})
		if err != nil {
			return err
		}
		return out.show(cmd)
	}
	return cmd
}

func (o bundleOutput) show(cmd *cobra.Command) error {
	machines, missing := cmdutil.Table{Head: []string{"MACHINE", "VERSION", "FILES"}}, cmdutil.Table{Head: []string{"MISSING", "REASON"}}
	for _, m := range o.Machines {
		machines.Add(m.Name, cmdutil.OrDash(m.Version), strconv.Itoa(len(m.Files)))
	}
	for _, m := range o.Missing {
		missing.Add(m.Name, m.Reason)
	}
	if err := cmdutil.ShowJSON(cmd, o, nonEmpty(machines, missing)...); err != nil {
		return err
	}
	if o.AuditID == "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "saved %s; no leader has recorded this in the audit log\n", o.File)
	} else {
		fmt.Fprintf(cmd.ErrOrStderr(), "saved %s (audit %s)\n", o.File, o.AuditID)
	}
	if len(o.Missing) > 0 {
		return cmdutil.UnhealthyError("the bundle is incomplete; its manifest.json lists what is missing")
	}
	return nil
}
