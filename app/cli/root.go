// Package cli implements the parley command line. Results go to standard output and diagnostics to
// standard error. Scripts should use -o json.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"parley/app/chatui/typeset"
	"parley/app/cli/backup"
	"parley/app/cli/cluster"
	"parley/app/cli/cmdutil"
	"parley/app/cli/server"
	"parley/app/cli/workspace"
)

// Run runs a command line, without the program's name, and returns its exit code.
func Run(ctx context.Context, args []string, in io.Reader, out, errs io.Writer, tests ...*cobra.Command) int {
	return RunAs(ctx, "parley", args, in, out, errs, tests...)
}

// RunAs is like Run, but uses name as the program name in help and messages.
func RunAs(ctx context.Context, name string, args []string, in io.Reader, out, errs io.Writer, tests ...*cobra.Command) int {
	root := Commands(tests...)
	cmdutil.SetProgramName(root, name)
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errs)
	strictCompletion(root)
	strictArguments(root)
	err := root.ExecuteContext(ctx)
	if err != nil && ctx.Err() == nil {
		fmt.Fprintln(errs, "error:", typeset.Printable(cmdutil.WithProgramName(root, cmdutil.FormatError(err))))
	}
	if err != nil && ctx.Err() != nil {
		fmt.Fprintln(errs, "interrupted")
	}
	return cmdutil.ExitCode(err)
}

// Commands returns the root command. The caller supplies the benchmark, chaos and check commands as
// tests, so that this package does not depend on them.
func Commands(tests ...*cobra.Command) *cobra.Command {
	root := newRoot()
	addToGroup(root, "test", tests...)
	return root
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "parley",
		Short: "Highly available, multi-region team chat",
		Long: "Run and manage Parley, a multi-region team chat service.\n\n" +
			"To get started, run `parley dev`, then `parley chat` in two other terminals.\n" +
			"To host your team, run `parley serve`.",
		SilenceErrors: true, SilenceUsage: true,
		Args: cmdutil.RejectUnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cmdutil.Usagef("%v\nSee `%s --help`.", err, cmd.CommandPath())
	})
	root.Version = buildVersion().Version
	root.SetVersionTemplate(buildVersion().short())
	cmdutil.AddSessionFlags(root)
	root.AddGroup(
		&cobra.Group{ID: "run", Title: "Server Commands:"},
		&cobra.Group{ID: "talk", Title: "Chat and Import Commands:"},
		&cobra.Group{ID: "operate", Title: "Management Commands:"},
		&cobra.Group{ID: "test", Title: "Testing Commands:"},
	)
	// These commands have subcommands from several packages.
	cell, pki, workspaces := server.CellCommand(), server.PKICommand(), cluster.WorkspaceCommand()
	cell.AddCommand(append(cluster.CellCommands(), workspace.CellSearchCommand())...)
	edge := server.EdgeCommand()
	edge.AddCommand(cluster.EdgeCommands()...)
	pki.AddCommand(cluster.PKIRevokeCommand())
	workspaces.AddCommand(workspace.ReviewCommands()...)

	addToGroup(root, "run", append(server.Commands(root.Version, newRoot), edge, cell, pki)...)
	addToGroup(root, "talk", workspace.ChatCommands()...)
	addToGroup(root, "operate", slices.Concat(cluster.Commands(), workspace.AdminCommands(), server.ToolCommands())...)
	addToGroup(root, "operate", workspaces, backup.Command(), versionCommand())
	return root
}

func addToGroup(root *cobra.Command, group string, cmds ...*cobra.Command) {
	for _, c := range cmds {
		c.GroupID = group
		root.AddCommand(c)
	}
}

// strictCompletion makes cobra's built-in completion command report usage errors like all other
// commands.
func strictCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	c, _, err := root.Find([]string{"completion"})
	if err != nil {
		return
	}
	c.Args, c.RunE = cmdutil.RejectUnknownCommand, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	for _, shell := range c.Commands() {
		shell.Args = cmdutil.ExactArgs()
	}
}

// strictArguments converts cobra's errors for a wrong argument count or a missing required flag
// into usage errors, for cmd and all its subcommands.
func strictArguments(cmd *cobra.Command) {
	check := cmd.Args
	if check == nil && cmd.HasParent() {
		check = cobra.ArbitraryArgs // cobra's default
	}
	if check != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			if _, ours := errors.AsType[cmdutil.UsageError](err); ours {
				return err
			}
			if err == nil {
				err = cmd.ValidateRequiredFlags()
			}
			if err != nil {
				return cmdutil.Usagef("%s %v; see `%s --help`", cmd.CommandPath(), err, cmd.CommandPath())
			}
			return nil
		}
	}
	for _, c := range cmd.Commands() {
		strictArguments(c)
	}
}
