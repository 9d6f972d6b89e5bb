package placement_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"parley/internal/topology"
	"parley/placement"
)

func inZone(zone string) func(*placement.Cell) {
	return func(c *placement.Cell) { c.Zone = zone }
}

func cellOf(s placement.State, id topology.CellID) *placement.Cell {
	return &s.Cells[slices.IndexFunc(s.Cells, func(c placement.Cell) bool { return c.ID == id })]
}

func admitAll(topology.CellID) bool { return true }

func TestDecideStandby_RanksByRegionAndThenByZone(t *testing.T) {
	busy := func(c *placement.Cell) { c.Load.Connections = 700 }
	spans := func(c *placement.Cell) { c.SpansZones = true }
	for name, tc := range map[string]struct {
		sameRegion    bool
		better, worse placement.Cell
	}{
		"another zone":             {true, cell("x", inZone("b"), busy), cell("y", inZone("a"))},
		"a known zone":             {true, cell("x", inZone("b"), busy), cell("y")},
		"possibly another zone":    {true, cell("x", busy), cell("y", inZone("a"))},
		"several zones":            {true, cell("x", spans, busy), cell("y")},
		"the same region":          {true, cell("x", inZone("a"), busy), cell("y", in("us"), inZone("b"))},
		"another region":           {false, cell("x", in("us"), inZone("a"), busy), cell("y", inZone("b"))},
		"no other region is there": {false, cell("x", inZone("b"), busy), cell("y", inZone("a"))},
	} {
		s := placement.State{Cells: []placement.Cell{cell("primary", inZone("a")), tc.better, tc.worse}}
		if d := placement.DecideStandby(s, placement.StandbyRequest{Primary: "primary", SameRegion: tc.sameRegion}); d.Cell != "x" {
			t.Errorf("%s:\n%s", name, d.Why())
		}
	}
}

func TestReserved_CoversTheLossOfAnotherZone(t *testing.T) {
	c := cell("standby", inZone("a"))
	for i, zone := range []string{"a", "a", "a", "b", "b", "c", "", "", ""} {
		c.AddStandby(cell(fmt.Sprint("c", i), inZone(zone)), placement.Request{Expected: placement.Load{Connections: 100}})
	}
	if got := c.Reserved(); got != 200 {
		t.Errorf("got %d, want the 200 connections of zone b", got)
	}
}

func TestSpreadStandbys_ReplacesPartnersAtTheLimit(t *testing.T) {
	s := placement.State{Cells: []placement.Cell{cell("primary", inZone("a")), cell("new", inZone("b")), cell("spare", inZone("a"))}}
	var requests []placement.StandbyRequest
	for i := range placement.MaxPartners {
		s.Cells = append(s.Cells, cell(fmt.Sprint("old", i), inZone("a")))
		r := placement.Request{Workspace: topology.WorkspaceID(fmt.Sprint("W", i)), Primary: "primary", Standby: s.Cells[len(s.Cells)-1].ID}
		cellOf(s, r.Standby).AddStandby(s.Cells[0], r)
		requests = append(requests, placement.StandbyRequest{Request: r, SameRegion: true})
	}
	if got := placement.SpreadStandbys(s, requests, admitAll); len(got) != len(requests) {
		t.Errorf("got %v, want all standbys in the new zone", got)
	}
	if got := placement.SpreadStandbys(s, requests, func(topology.CellID) bool { return false }); len(got) > 0 {
		t.Errorf("got %v, although every choice was postponed", got)
	}
	if d := placement.DecideStandby(s, placement.StandbyRequest{Primary: "primary", Only: "spare"}); d.Cell != "" {
		t.Errorf("a fifth partner in the same zone is allowed:\n%s", d.Why())
	}
}

// placeStandbys gives some workspaces in random cells their default standbys, and passes each decision to check.
func placeStandbys(t *rapid.T, s placement.State, check func(primary placement.Cell, d placement.Decision)) (all []placement.StandbyRequest) {
	for i := range rapid.IntRange(1, 40).Draw(t, "workspaces") {
		primary := rapid.SampledFrom(s.Cells).Draw(t, "primary")
		r := placement.StandbyRequest{Workspace: topology.WorkspaceID(fmt.Sprint("W", i)), Primary: primary.ID, SameRegion: true}
		r.Expected.Connections = rapid.IntRange(0, 100).Draw(t, "connections")
		d := placement.DecideStandby(s, r)
		if check(primary, d); d.Cell != "" {
			r.Standby = d.Cell
			cellOf(s, d.Cell).AddStandby(primary, r.Request)
			all = append(all, r)
		}
	}
	return all
}

func drawCells(t *rapid.T, prefix string, zones ...string) (cells []placement.Cell) {
	for i := range rapid.IntRange(2, 7).Draw(t, "cells") {
		cells = append(cells, cell(fmt.Sprint(prefix, i), inZone(rapid.SampledFrom(zones).Draw(t, "zone"))))
	}
	return cells
}

func TestDecideStandby_LeavesTheZoneWheneverACellIsEligible(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := placement.State{Cells: drawCells(t, "c", "a", "a", "b", "c", "")}
		placeStandbys(t, s, func(primary placement.Cell, d placement.Decision) {
			elsewhere := func(v placement.Verdict) bool { return v.OK && !primary.SharesZone(*cellOf(s, v.Cell)) }
			if d.Cell != "" && primary.SharesZone(*cellOf(s, d.Cell)) && slices.ContainsFunc(d.Verdicts, elsewhere) {
				t.Fatalf("the standby of %s shares zone %s:\n%s", primary.ID, primary.Zone, d.Why())
			}
		})
	})
}

func TestSpreadStandbys_UsesNewZonesWithinThePartnerLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := placement.State{Cells: drawCells(t, "old", "a")}
		requests := placeStandbys(t, s, func(placement.Cell, placement.Decision) {})
		added := drawCells(t, "new", "b", "c")
		for i := range added {
			added[i].Capacity = placement.Capacity{}
		}
		s.Cells = append(s.Cells, added...)
		chosen, partners := placement.SpreadStandbys(s, requests, admitAll), map[topology.CellID]map[topology.CellID]bool{}
		for _, c := range s.Cells {
			partners[c.ID] = map[topology.CellID]bool{}
		}
		for _, r := range requests {
			if to, ok := chosen[r.Workspace]; ok {
				partners[r.Primary][to], partners[to][r.Primary] = true, true
			}
		}
		for id, others := range partners {
			for other := range others {
				if len(others) > placement.MaxPartners || cellOf(s, id).SharesZone(*cellOf(s, other)) {
					t.Fatalf("cell %s has the new partners %v", id, others)
				}
			}
		}
		for _, r := range requests {
			hasRoom := func(c placement.Cell) bool { return len(partners[c.ID]) < placement.MaxPartners }
			if chosen[r.Workspace] == "" && slices.ContainsFunc(added, hasRoom) {
				t.Fatalf("the standby of %s stays in its zone; the new partners are %v", r.Primary, partners)
			}
		}
	})
}
