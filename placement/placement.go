// Package placement chooses the cell for a workspace. It is deterministic: the same state and
// request always produce the same decision and reasons.
//
// Hard rules, one per file, filter the cells: region, residency, pin, cordon, capacity with
// headroom, anti-affinity, retained copies, partner cells and the reservation in the standby's cell.
// The remaining cells are scored by load and workspace count. Unless the workspace has a standby, a
// cell's verdict depends only on that cell and the request. DecideStandby chooses the cell for a
// standby with the same rules.
package placement

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strings"

	"parley/internal/topology"
)

// CellState determines whether a cell accepts workspaces.
type CellState string

// Cell states. A cell in an unknown state accepts no workspaces.
const (
	Active   CellState = "active"
	Cordoned CellState = "cordoned" // keeps its workspaces but accepts no new ones
	Draining CellState = "draining" // its workspaces are being moved out
)

// DefaultHeadroom is the default fraction of each capacity that placement leaves free.
const DefaultHeadroom = 0.2

// State is the cluster state that placement works from.
type State struct {
	Cells []Cell // unique IDs, in any order
	// Headroom is the fraction of each capacity to leave free, from 0 to 1. Zero selects
	// DefaultHeadroom, and a negative value means none.
	Headroom float64
	Voters   Voters
}

// Capacity is the load that a cell is provisioned for. Zero means no limit.
type Capacity struct {
	Workspaces  int
	Connections int
	PostsPerS   float64
}

// Load is the current load of a cell or the expected load of a workspace.
type Load struct {
	Connections    int
	PostsPerS      float64
	SearchesPerS   float64
	DeliveriesPerS float64 // posts multiplied by their online recipients
	BytesStored    int64
	// RequestsPerS and Cost cover requests of every kind. Only the moves of throttled workspaces
	// depend on them.
	RequestsPerS float64
	Cost         float64 // estimated processor and store time, in seconds per second
}

// Plus returns l + o.
func (l Load) Plus(o Load) Load {
	return Load{
		Connections: l.Connections + o.Connections, PostsPerS: l.PostsPerS + o.PostsPerS, SearchesPerS: l.SearchesPerS + o.SearchesPerS,
		DeliveriesPerS: l.DeliveriesPerS + o.DeliveriesPerS, BytesStored: l.BytesStored + o.BytesStored,
		RequestsPerS: l.RequestsPerS + o.RequestsPerS, Cost: l.Cost + o.Cost,
	}
}

// Less returns l - o.
func (l Load) Less(o Load) Load {
	return l.Plus(Load{
		Connections: -o.Connections, PostsPerS: -o.PostsPerS, SearchesPerS: -o.SearchesPerS, DeliveriesPerS: -o.DeliveriesPerS, BytesStored: -o.BytesStored,
		RequestsPerS: -o.RequestsPerS, Cost: -o.Cost,
	})
}

// Cell is a candidate for placement.
type Cell struct {
	ID     topology.CellID
	Region topology.RegionID
	Zone   string // within Region; "" if it is unknown, or the cell runs in several
	State  CellState
	// SpansZones is set if the cell runs in several zones.
	SpansZones bool
	// Silent is set if the cell has no recent load report. It may still be healthy, so it is
	// eligible but ranks below all others.
	Silent bool
	// Unseen is set if the cell was created but has not started: none of its processes has
	// registered, although other cells in its region have.
	Unseen     bool
	Capacity   Capacity
	Load       Load
	Workspaces int      // number placed in the cell, including standbys, according to the control plane
	Groups     []string // anti-affinity groups of the workspaces there
	// Standbys is sorted by primary cell. Load includes their writes and data; see CountStandbys.
	Standbys []StandbyGroup
	Cores    int // of the processes that run gateways; 0 if the cell does not report usage
	// Protections says which protections the cell provides; see LostProtections.
	Protections map[string]bool
	// Unreachable lists the cells with which this one recently failed to communicate.
	Unreachable []topology.CellID
}

// Request describes a workspace to place.
type Request struct {
	Workspace    topology.WorkspaceID
	HomeRegion   topology.RegionID   // "" = any
	Residency    []topology.RegionID // regions that may store its data; empty = all
	Pin          topology.CellID     // only this cell; "" = any
	AntiAffinity string              // workspaces of the same group never share a cell; "" = none
	Expected     Load                // load that the workspace will add

	// These describe a workspace that has been placed before.
	Primary  topology.CellID
	Standby  topology.CellID   // "" = none
	Retained []topology.CellID // cells that keep a copy from before a forced failover or a restore
	Deleting []topology.CellID // cells that have yet to delete a former copy
}

// Verdict is the result of evaluating one cell for a request.
type Verdict struct {
	Cell    topology.CellID
	OK      bool
	Reasons []string // all reasons for rejection; empty if OK
	Score   float64  // higher is better; 0 if not OK
}

// Decision holds the chosen cell, or "" if none is eligible, and the verdicts for all cells, sorted
// by ID.
type Decision struct {
	Cell     topology.CellID
	Verdicts []Verdict
}

// Why explains the decision to an operator, one line per cell. The CLI and package convoy parse the
// separators ": no, " and "; ", so those must not change.
func (d Decision) Why() string {
	var b strings.Builder
	for _, v := range d.Verdicts {
		b.WriteString(string(v.Cell))
		switch {
		case !v.OK:
			b.WriteString(": no, " + strings.Join(v.Reasons, "; "))
		case v.Cell == d.Cell:
			b.WriteString(": chosen, score " + formatNumber(v.Score))
		default:
			b.WriteString(": possible, score " + formatNumber(v.Score))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// rule returns the reasons for rejecting a cell, or nil if it is eligible.
type rule func(s State, r Request, c Cell) []string

// rules returns the hard rules in the order in which their reasons are shown.
func rules() []rule {
	return []rule{region, residency, pin, cordon, unseen, capacity, antiAffinity, retained, partners, reservation}
}

// Decide picks the eligible cell with the highest score. Ties are broken by a hash of workspace and
// cell, which spreads workspaces evenly, and then by ID.
func Decide(s State, r Request) Decision {
	verdicts := make([]Verdict, 0, len(s.Cells))
	chain := rules()
	for _, c := range s.Cells {
		verdicts = append(verdicts, evaluate(chain, s, r, c))
	}
	return decide(r, verdicts)
}

// decide sorts the verdicts and picks the best.
func decide(r Request, verdicts []Verdict) Decision {
	d := Decision{Verdicts: verdicts}
	slices.SortFunc(d.Verdicts, func(a, b Verdict) int { return cmp.Compare(a.Cell, b.Cell) })
	best := -1
	for i, v := range d.Verdicts {
		if v.OK && (best < 0 || better(r, v, d.Verdicts[best])) {
			best = i
		}
	}
	if best >= 0 {
		d.Cell = d.Verdicts[best].Cell
	}
	return d
}

func evaluate(chain []rule, s State, r Request, c Cell) Verdict {
	if c.ID == r.Standby { // a move to the standby's cell swaps the roles
		c.removeStandby(s.cell(r.Primary), r)
	}
	v := Verdict{Cell: c.ID}
	for _, allowed := range chain {
		v.Reasons = append(v.Reasons, allowed(s, r, c)...)
	}
	if v.OK = len(v.Reasons) == 0; v.OK {
		v.Score = score(r, c)
	}
	return v
}

// better reports whether a ranks above b. On a complete tie, b wins because it has the lower ID.
func better(r Request, a, b Verdict) bool {
	if a.Score != b.Score {
		return a.Score > b.Score
	}
	return tiebreak(r.Workspace, a.Cell) > tiebreak(r.Workspace, b.Cell)
}

func tiebreak(ws topology.WorkspaceID, c topology.CellID) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(ws)) // a hash's Write never fails
	_, _ = h.Write([]byte{0})
	_, _ = h.Write([]byte(c))
	return h.Sum64()
}
