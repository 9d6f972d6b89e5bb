package placement_test

import (
	"testing"

	"parley/placement"
)

func TestCordonAllowsActiveCellsOnly(t *testing.T) {
	in := func(s placement.CellState) placement.Cell {
		return cell("eu-1", func(c *placement.Cell) { c.State = s })
	}
	wantReasons(t, only(t, in(placement.Active), placement.Request{}))
	wantReasons(t, only(t, in(placement.Cordoned), placement.Request{}), "it is cordoned, and only active cells accept workspaces")
	wantReasons(t, only(t, in(placement.Draining), placement.Request{}), "it is draining, and only active cells accept workspaces")
	wantReasons(t, only(t, in(""), placement.Request{}), "its state is unknown, and only active cells accept workspaces")
}
