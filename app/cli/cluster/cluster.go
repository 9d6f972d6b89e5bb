// Package cluster implements the commands that manage a cluster through the control API.
package cluster

import "github.com/spf13/cobra"

// Commands returns the top-level commands that manage a cluster, except WorkspaceCommand.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		nodeCommand(), zoneCommand(), regionCommand(),
		migrationCommand(), rebalanceCommand(), policyCommand(), storeCommand(), scrubCommand(),
		raftCommand(), tokenCommand(), keyCommand(), auditCommand(), eventsCommand(), evacuationCommand(), consoleCommand(),
		upgradeCommand(), statusCommand(), debugCommand(),
	}
}
