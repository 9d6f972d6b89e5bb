package gateway

import (
	"parley/internal/topology"
)

// Told calls DrainDeliveryCounts.
//
// Deprecated: Use [Gateway.DrainDeliveryCounts].
func (g *Gateway) Told() map[topology.WorkspaceID]int64 {
	return g.DrainDeliveryCounts()
}
