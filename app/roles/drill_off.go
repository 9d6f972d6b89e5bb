//go:build !failpoints

package roles

import (
	"parley/cell/change"
	"parley/internal/topology"
)

// tap records confirmed changes in failpoint builds. In this build it does nothing.
type tap struct{}

func openTap(string, topology.CellID) (tap, error) { return tap{}, nil }

func (tap) forServer(topology.ServerID) func(topology.ChannelRef, topology.Token, []change.Change, bool) {
	return nil
}

func (tap) rewound(topology.Place) {}

func (tap) close() error { return nil }
