package placement_test

import (
	"testing"

	"parley/internal/topology"
	"parley/placement"
)

func withoutCapacity(id topology.CellID, workspaces int, load placement.Load) placement.Cell {
	return placement.Cell{ID: id, Region: "eu", State: placement.Active, Workspaces: workspaces, Load: load}
}

// In each case the busy cell has 1.56 times the mean load, but fewer workspaces.
func TestWithoutCapacities_LessLoadedCellIsChosen(t *testing.T) {
	for name, c := range map[string]struct{ busy, quiet placement.Load }{
		"connections": {placement.Load{Connections: 156}, placement.Load{Connections: 44}},
		"large cells": {placement.Load{Connections: 156_000, BytesStored: 1 << 40}, placement.Load{Connections: 44_000, BytesStored: 1 << 40}},
		"posts":       {placement.Load{PostsPerS: 78}, placement.Load{PostsPerS: 22}},
		"searches":    {placement.Load{SearchesPerS: 78}, placement.Load{SearchesPerS: 22}},
		"deliveries":  {placement.Load{DeliveriesPerS: 7800}, placement.Load{DeliveriesPerS: 2200}},
		"storage":     {placement.Load{BytesStored: 156 << 30}, placement.Load{BytesStored: 44 << 30}},
	} {
		s := placement.State{Cells: []placement.Cell{withoutCapacity("busy", 1, c.busy), withoutCapacity("quiet", 20, c.quiet)}}
		if d := placement.Decide(s, placement.Request{Workspace: "W1"}); d.Cell != "quiet" {
			t.Errorf("%s:\n%s", name, d.Why())
		}
	}
}

// Load reports lag behind a burst of new workspaces, which must not all go to one cell because of a
// small difference.
func TestWithoutCapacities_SimilarCellsShareABurst(t *testing.T) {
	for _, connections := range [][2]int{{0, 5}, {1000, 1050}} {
		s := placement.State{Cells: []placement.Cell{
			withoutCapacity("eu-1", 0, placement.Load{Connections: connections[0]}), withoutCapacity("eu-2", 0, placement.Load{Connections: connections[1]}),
		}}
		for range 40 {
			if placement.Decide(s, placement.Request{}).Cell == "eu-1" {
				s.Cells[0].Workspaces++
			} else {
				s.Cells[1].Workspaces++
			}
		}
		if n := s.Cells[0].Workspaces; n < 20 || n > 25 {
			t.Errorf("with %v connections, the less loaded cell got %d of 40 workspaces", connections, n)
		}
	}
}
