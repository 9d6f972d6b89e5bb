package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"parley/internal/topology"
	"parley/placement"
	"parley/placement/fleet"
)

func TestBalance_AFleet(t *testing.T) {
	const cells, workspaces = 100, 100_000
	for seed := range uint64(5) {
		is, err := fleet.New(seed, cells, workspaces).EvenOut()
		t.Logf("seed %d: %+v", seed, is)
		if err != nil || is.After > 1.1 || is.Moves == 0 || is.Moves > workspaces/100 {
			t.Errorf("seed %d: %+v, %v", seed, is, err)
		}
	}
}

func TestBalance_KeepsProtections(t *testing.T) {
	for name, c := range map[string]struct {
		target placement.Cell
		moves  int
	}{
		"the target has backups too":          {placement.Cell{Protections: map[string]bool{placement.Backups: true}}, 1},
		"the target runs an older build":      {placement.Cell{}, 1},
		"the source has no mail either":       {placement.Cell{Protections: map[string]bool{placement.Mail: false}}, 1},
		"the target has no backups":           {placement.Cell{Protections: map[string]bool{placement.Backups: false}}, 0},
		"the target cannot reach the standby": {placement.Cell{Unreachable: []topology.CellID{"us-1"}}, 0},
	} {
		source := placement.Cell{ID: "eu-1", Region: "eu", State: placement.Active, Workspaces: 2, Load: placement.Load{Connections: 1000}}
		source.Protections = map[string]bool{placement.Backups: true, placement.Mail: false}
		c.target.ID, c.target.Region, c.target.State = "eu-2", "eu", placement.Active
		standby := placement.Cell{ID: "us-1", Region: "us", State: placement.Active}
		var tenants []placement.Tenant
		for _, ws := range []topology.WorkspaceID{"W1", "W2"} {
			r := placement.Request{Workspace: ws, HomeRegion: "eu", Primary: "eu-1", Standby: "us-1"}
			r.Expected.Connections = 500
			tenants = append(tenants, placement.Tenant{Request: r, Cell: "eu-1"})
		}
		plan := placement.Balance(placement.State{Cells: []placement.Cell{source, c.target, standby}}, tenants, 10)
		if len(plan.Steps) != c.moves {
			t.Errorf("%s: got the moves %+v, want %d", name, plan.Steps, c.moves)
		}
	}
}

// Balance respects the placement rules. Each case puts all load on eu-1 and lists the workspaces
// that should move.
func TestBalance_Rules(t *testing.T) {
	type tenant = placement.Tenant
	people := func(ws topology.WorkspaceID, n int, rule func(*tenant)) tenant {
		out := tenant{Cell: "eu-1", Workspace: ws, HomeRegion: "eu", Expected: placement.Load{Connections: n}}
		if rule != nil {
			rule(&out)
		}
		return out
	}
	for name, c := range map[string]struct {
		tenants []tenant
		other   func(*placement.Cell)
		moves   []topology.WorkspaceID
	}{
		"one is enough":              {tenants: []tenant{people("W1", 400, nil), people("W2", 500, nil), people("W3", 100, nil)}, moves: []topology.WorkspaceID{"W2"}},
		"pinned":                     {tenants: []tenant{people("W1", 500, func(t *tenant) { t.Pin = "eu-1" }), people("W2", 500, nil)}, moves: []topology.WorkspaceID{"W2"}},
		"it has just moved":          {tenants: []tenant{people("W1", 500, func(t *tenant) { t.Stays = true }), people("W2", 500, func(t *tenant) { t.Stays = true })}},
		"one that heats any cell":    {tenants: []tenant{people("W1", 1000, nil)}},
		"hardly anybody is there":    {tenants: []tenant{people("W1", 50, nil), people("W2", 50, nil)}},
		"the other cell is cordoned": {tenants: []tenant{people("W1", 500, nil), people("W2", 500, nil)}, other: func(c *placement.Cell) { c.State = placement.Cordoned }},
		"the other cell is silent":   {tenants: []tenant{people("W1", 500, nil), people("W2", 500, nil)}, other: func(c *placement.Cell) { c.Silent = true }},
		"the other cell is elsewhere": {
			tenants: []tenant{people("W1", 500, nil), people("W2", 500, nil)}, other: func(c *placement.Cell) { c.Region = "us" },
		},
		"the other cell has one of its group": {
			tenants: []tenant{people("W1", 500, func(t *tenant) { t.AntiAffinity = "banks" }), people("W2", 500, nil)},
			other:   func(c *placement.Cell) { c.Groups = []string{"banks"} }, moves: []topology.WorkspaceID{"W2"},
		},
		"the other cell is built for a third": {
			tenants: []tenant{people("W1", 400, nil), people("W2", 200, nil), people("W3", 400, nil)},
			other:   func(c *placement.Cell) { c.Capacity.Connections = 300 }, moves: []topology.WorkspaceID{"W2"},
		},
	} {
		s := placement.State{Cells: []placement.Cell{
			{ID: "eu-1", Region: "eu", State: placement.Active, Workspaces: len(c.tenants), Capacity: placement.Capacity{Connections: 1000}},
			{ID: "eu-2", Region: "eu", State: placement.Active, Capacity: placement.Capacity{Connections: 1000}},
		}}
		for _, w := range c.tenants {
			s.Cells[0].Load.Connections += w.Expected.Connections
		}
		if c.other != nil {
			c.other(&s.Cells[1])
		}
		var moves []topology.WorkspaceID
		for _, m := range placement.Balance(s, c.tenants, 10).Steps {
			moves = append(moves, m.Workspace)
		}
		if !slices.Equal(moves, c.moves) {
			t.Errorf("%s: got moves %v, want %v", name, moves, c.moves)
		}
	}
}

// withStandbys returns four cells. Three workspaces in cell a have their standbys in b, which also serves a pinned one.
func withStandbys() (placement.State, []placement.Tenant) {
	s := placement.State{Cells: []placement.Cell{{ID: "a", Zone: "1"}, {ID: "b", Zone: "2"}, {ID: "c", Zone: "1"}, {ID: "d", Zone: "3"}}}
	for i := range s.Cells {
		s.Cells[i].Region, s.Cells[i].State = "eu", placement.Active
	}
	var tenants []placement.Tenant
	for _, ws := range []topology.WorkspaceID{"W1", "W2", "W3"} {
		t := placement.Tenant{Cell: "a", Workspace: ws, Primary: "a", Pin: "a", Standby: "b", MovableStandby: true}
		t.Expected.PostsPerS = 100
		s.Cells[0].Load.PostsPerS += 100
		s.Cells[1].AddStandby(s.Cells[0], t.Request)
		tenants = append(tenants, t)
	}
	s.Cells[1].Load.PostsPerS += 200
	s.Cells[2].Load.PostsPerS, s.Cells[3].Load.PostsPerS = 200, 280
	return s, tenants
}

func describe(p placement.Plan) string {
	var steps []string
	for _, s := range p.Steps {
		steps = append(steps, fmt.Sprintf("%s %s to %s", map[bool]string{true: "standby", false: "primary"}[s.Standby], s.From, s.To))
	}
	return strings.Join(steps, ", ")
}

func TestBalance_Standbys(t *testing.T) {
	type cells = []placement.Cell
	for name, c := range map[string]struct {
		cells  func(cells)
		tenant func(*placement.Tenant)
		want   string
	}{
		"the idlest cell is in the primary's zone": {want: "standby b to d"},
		"without zones": {
			cells: func(c cells) { c[0].Zone, c[1].Zone, c[2].Zone, c[3].Zone = "", "", "", "" }, want: "standby b to c",
		},
		"the standby shares the zone already": {cells: func(c cells) { c[1].Zone = "1" }, want: "standby b to c"},
		"the target's zone is unknown":        {cells: func(c cells) { c[3].Zone = "" }},
		"the target is cordoned":              {cells: func(c cells) { c[3].State = placement.Cordoned }},
		"the source is being drained":         {cells: func(c cells) { c[1].State = placement.Draining }},
		"the target cannot reach the primary": {cells: func(c cells) { c[3].Unreachable = []topology.CellID{"a"} }},
		"the target has no backups": {cells: func(c cells) {
			c[1].Protections, c[3].Protections = map[string]bool{placement.Backups: true}, map[string]bool{placement.Backups: false}
		}},
		"an operator chose the cell": {tenant: func(t *placement.Tenant) { t.MovableStandby = false }},
		"the target is avoided":      {tenant: func(t *placement.Tenant) { t.Avoid = []topology.CellID{"d"} }},
		"the workspace is blocked":   {tenant: func(t *placement.Tenant) { t.Blocked = "it is being restored" }},
		"the primaries may move":     {tenant: func(t *placement.Tenant) { t.Pin = "" }, want: "standby b to d"},
		"two standbys are leaving already": {tenant: func(t *placement.Tenant) {
			if t.Workspace != "W3" {
				t.StandbyMovingTo, t.Stays = "c", true
			}
		}},
	} {
		s, tenants := withStandbys()
		if c.cells != nil {
			c.cells(s.Cells)
		}
		for i := range tenants {
			if c.tenant != nil {
				c.tenant(&tenants[i])
			}
		}
		if got := describe(placement.Balance(s, tenants, 10)); got != c.want {
			t.Errorf("%s: got the moves %q, want %q", name, got, c.want)
		}
	}
}

func TestBalance_KeepsAPrimaryOutOfItsStandbysZone(t *testing.T) {
	for zone, want := range map[string]string{"1": "primary a to c", "2": "", "": ""} {
		s := placement.State{Cells: []placement.Cell{
			{ID: "a", Zone: "1", Region: "eu", State: placement.Active, Load: placement.Load{Connections: 1000}},
			{ID: "b", Zone: "2", Region: "eu", State: placement.Active, Load: placement.Load{Connections: 500}},
			{ID: "c", Zone: zone, Region: "eu", State: placement.Active},
		}}
		tenant := placement.Tenant{Cell: "a", Workspace: "W1", Primary: "a", Standby: "b", Expected: placement.Load{Connections: 500}}
		if got := describe(placement.Balance(s, []placement.Tenant{tenant}, 10)); got != want {
			t.Errorf("target in zone %q: got the moves %q, want %q", zone, got, want)
		}
	}
}

func TestBalanceAutomatically(t *testing.T) {
	for name, c := range map[string]struct {
		workspaces        []int // connections of those in cell a
		other, capacity   int
		offloading        []topology.CellID
		manual, automatic int
	}{
		"light load":                   {workspaces: []int{2000, 2000}, manual: 1},
		"heavy load":                   {workspaces: []int{3000, 3000}, manual: 1, automatic: 1},
		"less than half the capacity":  {workspaces: []int{3000, 3000}, capacity: 20_000, manual: 1},
		"most of a small capacity":     {workspaces: []int{400, 400}, capacity: 1000, manual: 1, automatic: 1},
		"tiny beside a dominant one":   {workspaces: []int{20_000, 50, 50}, manual: 2},
		"below the trigger":            {workspaces: []int{10_000, 2000}, other: 8000},
		"below it, after earlier ones": {workspaces: []int{10_000, 2000}, other: 8000, offloading: []topology.CellID{"a"}, automatic: 1},
	} {
		size := placement.Capacity{Connections: c.capacity}
		s := placement.State{Cells: []placement.Cell{
			{ID: "a", Region: "eu", State: placement.Active, Capacity: size},
			{ID: "b", Region: "eu", State: placement.Active, Capacity: size, Load: placement.Load{Connections: c.other}},
		}}
		var tenants []placement.Tenant
		for i, n := range c.workspaces {
			s.Cells[0].Load.Connections += n
			ws := topology.WorkspaceID(fmt.Sprint("W", i))
			tenants = append(tenants, placement.Tenant{Cell: "a", Workspace: ws, Expected: placement.Load{Connections: n}})
		}
		manual, automatic := placement.Balance(s, tenants, 10), placement.BalanceAutomatically(s, tenants, c.offloading, 10)
		if len(manual.Steps) != c.manual || len(automatic.Steps) != c.automatic {
			t.Errorf("%s: got %q by hand and %q automatically, want %d and %d moves",
				name, describe(manual), describe(automatic), c.manual, c.automatic)
		}
	}
}
