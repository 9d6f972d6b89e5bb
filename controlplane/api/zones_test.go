package api

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	"parley/internal/topology"
	"parley/placement"
)

// zonedSurvey parses words such as eu1/a:v. The flags are voter, down, and replica of the cell "large".
func zonedSurvey(text string) (survey node.MachineSurvey) {
	for word := range strings.FieldsSeq(text) {
		place, flags, _ := strings.Cut(word, ":")
		id, zone, _ := strings.Cut(place, "/")
		m := node.MachineStatus{Name: id, Region: id[:2], Zone: zone, Control: id, Member: node.Member{Voter: strings.Contains(flags, "v")}}
		if strings.Contains(flags, "r") {
			m.Control, m.Roles, m.Cell = "", machinerole.Cell, "large"
		}
		if !strings.Contains(flags, "d") {
			m.Status.ID = id
		}
		survey = append(survey, m)
	}
	return survey
}

func TestFaultTolerance_Zones(t *testing.T) {
	const three = "eu1/a:v eu2/b:v eu3/c:v "
	for _, tc := range []struct{ machines, primary, standby, summary, reason, withoutZone string }{
		{"eu1:v eu2:v eu3:v", "eu1", "eu2", "Any one machine can be lost. Users may", "", ""},
		{three, "eu1", "eu2", "Any one machine can be lost. Any one zone can be lost. Users may", "", ""},
		{three + "eu4/a", "eu1", "eu4", "Only zone b or c can", "no ready standby elsewhere", ""},
		{"eu1/a:v eu2/a:v eu3/b:v", "eu1", "eu3", "Only zone b can", "lose its quorum", ""},
		{"eu1/a:v eu2/a:v eu3/a:v", "eu1", "eu2", "No zone can be lost", "connect nowhere else", ""},
		{three + "eu4 us1", "eu1", "eu4", "Only zone b or c can", "no ready standby elsewhere", "eu4"},
		{"eu1/1:v us1/1:v ap1/1:v", "eu1", "", "Only zone ap/1 or us/1 can", "", ""},
		{three + "eu4/a:r eu5/b:r", "large", "", "Any one zone", "", ""},
		{three + "eu4/a:r eu5/a:r", "large", "", "Any one machine can be lost. Only zone b or c can", "no ready standby", ""},
		{three + "eu4/a:r eu5/b:rd", "large", "", "Only zone b or c can", "no ready standby", ""},
		{three + "eu4/a:r eu5:r", "large", "", "Only zone b or c can", "no ready standby", "eu5"},
	} {
		survey := zonedSurvey(tc.machines)
		l := layout{cells: map[string]component{}, workspaces: []protectedWorkspace{{"acme", tc.primary, tc.standby}}}
		for _, m := range survey {
			l.cells[cmp.Or(m.Cell, m.Name)] = component{region: m.Region, up: true}
		}
		l.locateCells(survey, nil)
		l.addMachines(survey, nil)
		l.addSeparateCells(survey, nil, nil)
		got, reasons := l.report(), ""
		if zones := got.GetZones(); len(zones) > 0 {
			reasons = strings.Join(zones[0].GetReasons(), "; ")
		}
		if !strings.Contains(got.GetSummary(), tc.summary) || !strings.Contains(reasons, tc.reason) ||
			strings.Join(got.GetWithoutZone(), " ") != tc.withoutZone {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestRankTargets_KeepsTheCopiesInTwoZones(t *testing.T) {
	s := state.New()
	s.Zones.Cells = map[string][]string{"a1": {"a"}, "a2": {"a"}, "b1": {"b"}, "b2": {"b"}}
	for id := range s.Zones.Cells {
		s.Cells[id] = state.Cell{ID: id, Region: "eu"}
	}
	for standby, want := range map[string][]topology.CellID{"b1": {"a2", "b1", "b2"}, "a2": {"b2", "b1", "a2"}} {
		s.Replication["W"] = state.Replication{Standby: state.Standby{Cell: standby}}
		rank := rankTargets(s, state.Workspace{ID: "W", Cell: "a1", HomeRegion: "eu"}, "eu")
		scores := map[topology.CellID]float64{"a2": 0.1, "b1": 0.5, "b2": 0.9}
		got := slices.SortedFunc(slices.Values(want), func(x, y topology.CellID) int {
			return cmp.Compare(rank(placement.Verdict{Cell: y, Score: scores[y]}), rank(placement.Verdict{Cell: x, Score: scores[x]}))
		})
		if !slices.Equal(got, want) {
			t.Errorf("with the standby in %s: got %v, want %v", standby, got, want)
		}
	}
}
