package channel

import (
	"parley/internal/topology"
)

// Said calls DrainChangeCounts.
//
// Deprecated: Use [Server.DrainChangeCounts].
func (s *Server) Said() map[topology.WorkspaceID]int {
	return s.DrainChangeCounts()
}
