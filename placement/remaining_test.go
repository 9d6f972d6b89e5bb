package placement_test

import (
	"testing"

	"parley/placement"
)

// A cell accepts exactly as many workspaces as Room reports.
func TestRoom(t *testing.T) {
	for _, c := range []placement.Cell{
		{Capacity: placement.Capacity{Workspaces: 1}},
		{Capacity: placement.Capacity{Workspaces: 7}},
		{Capacity: placement.Capacity{Workspaces: 10}, Workspaces: 3},
		{Capacity: placement.Capacity{Workspaces: 10}, Workspaces: 12},
	} {
		c.ID, c.State = "eu-1", placement.Active
		s := placement.State{Cells: []placement.Cell{c}}
		want, _ := s.Room(c)
		took := 0
		for placement.Decide(s, placement.Request{}).Cell != "" {
			s.Cells[0].Workspaces++
			took++
		}
		if took != want {
			t.Errorf("cell with capacity %d and %d workspaces accepted %d more, want %d", c.Capacity.Workspaces, c.Workspaces, took, want)
		}
	}
	c := placement.Cell{Capacity: placement.Capacity{Connections: 1000}, Load: placement.Load{Connections: 300}}
	if workspaces, connections := (placement.State{}).Room(c); workspaces != -1 || connections != 500 {
		t.Errorf("room for %d workspaces and %d connections", workspaces, connections)
	}
}
