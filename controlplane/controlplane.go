// Package controlplane stores the authoritative cluster state in Raft and serves the control API on
// every node. The leader places workspaces, opens them in their cells and publishes routes to the
// regions. The data path never waits for the control plane.
//
// This package assembles three others: node runs Raft and manages its membership, leader has the loops that
// only the leader runs, and api has the RPC handlers. Its tests run the assembled nodes as a cluster.
//
// Invariants:
//   - P1: every change is one log entry, applied identically on all nodes.
//   - P2: a region's etcd never regresses, because writes carry the Raft index.
//   - P3: a node stops before applying an entry that its build does not support.
//   - P4: a node that starts with an empty directory never votes until it has the leader's log, and
//     bootstraps a cluster only if all its peers are empty too.
package controlplane

import (
	"context"

	"parley/controlplane/api"
	"parley/controlplane/leader"
	"parley/controlplane/node"
)

// Run runs n with the leader's loops and the API until ctx is done. See node.Node.Run for ready and the errors.
func Run(ctx context.Context, n *node.Node, ready func()) error {
	lead := leader.New(n)
	server := api.New(n, lead)
	lead.AddTasks(server.RunBalancer, server.RunBatches, server.RunDrains, server.RunUpgrades)
	return n.Run(ctx, lead, server, ready)
}
