package convoy_test

import (
	"maps"
	"testing"
	"testing/synctest"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/migration/convoy"
)

// Each workspace moves to the region with the most free capacity that its residency allows.
func TestDrain_Region(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0).cell("us-1", "us", 10).cell("ap-1", "ap", 5)
		c.at("eu-1").Load = &controlv1.Load{Connections: 100}
		c.workspace("free", "eu-1", 90)
		c.workspace("asian", "eu-1", 10, "eu", "ap")
		c.workspace("american", "eu-2", 50, "us", "eu")
		c.workspace("there", "us-1", 0)
		d := convoy.Drain{Client: c, Region: "eu", Pace: convoy.Pace{AtOnce: 4}}
		p := plan(t, d)
		if to := p.Regions(); !maps.Equal(to, map[string]int{"us": 2, "ap": 1}) {
			t.Errorf("unexpected target regions: %v", to)
		}
		logged(t, c)
		if err := p.Run(t.Context(), ignore); err != nil {
			t.Fatal(err)
		}
		logged(t, c, "region eu drained map[W-american:us W-asian:ap W-free:us]")
	})
}

func TestDrain_RegionRefused(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0).cell("us-1", "us", 5)
	d := convoy.Drain{Client: c, Region: "eu"}
	c.workspace("german", "eu-1", 0, "eu")
	refused(t, d, problem.Conflict, "1 workspace(s) cannot be moved out of region eu; nothing was changed:\nworkspace german is not allowed in any other region", "eu")
	c.cell("ap-1", "ap", 0)
	c.at("us-1").State, c.at("ap-1").State = "", ""
	c.workspaces = nil
	c.workspace("pinned", "eu-1", 0)
	refused(t, d, problem.Conflict, "workspace pinned is not allowed in any other region with active cells")
	c.at("us-1").State, c.at("ap-1").State = "active", "active"
	c.refuses = "it is too old"
	refused(t, d, problem.Conflict, "no cell may take workspace pinned:\nap-1: no, it is too old\nno cell in region us can accept it either; for details, run parley workspace move pinned --to-region us --dry-run")
	c.refuses, c.workspaces, c.cells = "", nil, c.cells[:3]
	for _, slug := range []string{"a", "b", "c", "d", "e"} {
		c.workspace(slug, "eu-1", 100)
	}
	refused(t, d, problem.Conflict, "5 workspaces would move to region us, whose remaining cells have capacity for 4 (free: us-1 4 of 5)")
	c.at("us-1").Capacity = &controlv1.Capacity{Connections: 600}
	refused(t, d, problem.Conflict, "500 user connections would move to region us, whose remaining cells have capacity for 480 (free: us-1 480 of 600)")
	c.cell("us-2", "us", 9).at("us-2").Load = nil
	refused(t, d, problem.Conflict, "(free: us-1 480 of 600")
	c.begin(&controlv1.Migration{Workspace: "W-a", Slug: "a", From: "eu-1", To: "eu-2", Phase: "copying"})
	refused(t, d, problem.Conflict, "workspace a is being moved to cell eu-2: wait for the move to finish, or run parley migration cancel 1")
	refused(t, convoy.Drain{Client: c, Region: "eu", ToRegion: "eu"}, problem.Invalid, "is the region being drained")
	refused(t, convoy.Drain{Client: c}, problem.Invalid, "exactly one of cell and region")
	logged(t, c)
}

// If no region has enough capacity, the error lists the free capacity of each.
func TestDrain_NoRegionHasRoom(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("us-1", "us", 1).cell("ap-1", "ap", 1)
	for _, slug := range []string{"a", "b", "c", "d"} {
		c.workspace(slug, "eu-1", 0)
	}
	refused(t, convoy.Drain{Client: c, Region: "eu"}, problem.Conflict,
		"2 workspaces would move to region ap, whose remaining cells have capacity for 1 (free: ap-1 1 of 1)\n2 workspaces would move to region us, whose remaining cells have capacity for 1 (free: us-1 1 of 1); nothing was changed")
}
