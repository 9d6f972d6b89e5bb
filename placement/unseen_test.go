package placement_test

import (
	"testing"

	"parley/placement"
)

func TestUnseenCellsTakePinnedWorkspacesOnly(t *testing.T) {
	in := cell("eu-9", func(c *placement.Cell) { c.Unseen = true })
	wantReasons(t, only(t, in, placement.Request{}), "none of its processes has ever registered: start the cell, or pin the workspace to it")
	wantReasons(t, only(t, in, placement.Request{Pin: "eu-9"}))
}
