// Package server implements the commands that run Parley's processes and check their configuration.
package server

import (
	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
)

// Commands returns the commands that run processes, except CellCommand. version is this build's version, and
// newRoot returns a new command tree, in which `parley kubernetes sync` runs other commands.
func Commands(version string, newRoot func() *cobra.Command) []*cobra.Command {
	return []*cobra.Command{serveCommand(version), devCommand(), controlCommand(), kubernetesCommand(newRoot)}
}

// ToolCommands returns the commands that test a server's settings, and the hidden password hash worker.
func ToolCommands() []*cobra.Command {
	return []*cobra.Command{
		cmdutil.Group("mail", "Check the connection to the mail server", mailTest()),
		cmdutil.Group("alert", "Check the alerts that parley serve sends to its operator", alertTest()),
		hashWorkerCommand(),
	}
}
