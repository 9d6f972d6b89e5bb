package placement

import (
	"cmp"
	"fmt"
	"slices"

	"parley/internal/topology"
)

// StandbyRequest describes a standby to place. The workspace's home region and pin apply only to
// its primary. Expected is the load of the primary.
type StandbyRequest struct {
	Request
	Only    topology.CellID   // the cell that the operator asked for; "" = any
	Exclude []topology.CellID // cells that must not be chosen
	// AllowQuorumLoss permits a standby in another region even if the control plane would not survive
	// the loss of the primary's region.
	AllowQuorumLoss bool
	// SameRegion prefers the cells in the primary's region instead of those outside it.
	SameRegion bool
}

// DecideStandby picks the cell for a workspace's standby. It prefers a cell outside the primary's
// region, unless SameRegion is set, then one outside the primary's zone, and otherwise ranks cells as
// Decide does. With Only, it returns only that cell's verdict.
func DecideStandby(s State, r StandbyRequest) Decision {
	primary := s.cell(r.Primary)
	var verdicts []Verdict
	for _, c := range s.Cells {
		if r.Only == "" || r.Only == c.ID {
			verdicts = append(verdicts, evaluateStandby(s, r, primary, c))
		}
	}
	return decide(r.Request, verdicts)
}

func evaluateStandby(s State, r StandbyRequest, primary, c Cell) Verdict {
	if c.ID == r.Primary {
		return Verdict{Cell: c.ID, Reasons: []string{"it is the workspace's primary"}}
	}
	if c.ID == r.Standby {
		c.removeStandby(primary, r.Request)
	}
	with := c
	with.AddStandby(primary, r.Request)
	added := r.Request
	added.Expected = r.Expected.replicated()
	added.Expected.Connections = with.Reserved() - c.Reserved()

	v := Verdict{Cell: c.ID}
	for _, allowed := range []rule{residency, cordon, capacity, antiAffinity, retained} {
		v.Reasons = append(v.Reasons, allowed(s, added, c)...)
	}
	v.Reasons = append(v.Reasons, s.checkPair(primary.ID, c.ID)...)
	if c.Silent || c.Unseen {
		v.Reasons = append(v.Reasons, "it has not reported its load recently, so it cannot start copying")
	}
	if slices.Contains(r.Exclude, c.ID) {
		v.Reasons = append(v.Reasons, "the standby is to be moved out of it, or it is being drained")
	}
	if c.Region != primary.Region && !r.AllowQuorumLoss && s.Voters.Losing(primary.Region) == QuorumLost {
		v.Reasons = append(v.Reasons, s.Voters.Describe(primary.Region)+", so the control plane could not promote a standby in region "+string(c.Region))
	}
	if v.OK = len(v.Reasons) == 0; v.OK {
		v.Score = score(added, c) + locationBonus(r, primary, c)
	}
	return v
}

// locationBonus ranks the cells by region and then by zone. Each step outweighs any difference in score.
func locationBonus(r StandbyRequest, primary, c Cell) (bonus float64) {
	regionBonus := 1.0
	if primary.Zone != "" {
		bonus, regionBonus = float64(c.separationFrom(primary)), float64(otherZone+1)
	}
	if (c.Region == primary.Region) == r.SameRegion {
		bonus += regionBonus
	}
	return bonus
}

// cell returns the cell with the given ID, or a cell that has only the ID.
func (s State) cell(id topology.CellID) Cell {
	if i := slices.IndexFunc(s.Cells, func(c Cell) bool { return c.ID == id }); i >= 0 {
		return s.Cells[i]
	}
	return Cell{ID: id}
}

// replicated returns the part of a workspace's load that its standby has too.
func (l Load) replicated() Load { return Load{PostsPerS: l.PostsPerS, BytesStored: l.BytesStored} }

// StandbyGroup summarizes the standbys in a cell whose primaries are in one other cell.
type StandbyGroup struct {
	Primary     topology.CellID
	Region      topology.RegionID // of Primary
	Zone        string            // of Primary
	Workspaces  int
	Connections int // that a failover would bring to the cell
}

// CountStandbys adds the combined load l of n standbys to c: their writes and their data in full, and
// their connections as a reservation. Their slots and anti-affinity groups must already be counted.
func (c *Cell) CountStandbys(primary Cell, n int, l Load) {
	c.Load = c.Load.Plus(l.replicated())
	c.changeGroup(primary, n, l.Connections)
}

// AddStandby counts a newly placed standby against c.
func (c *Cell) AddStandby(primary Cell, r Request) {
	c.CountStandbys(primary, 1, r.Expected)
	c.Workspaces++
	if r.AntiAffinity != "" {
		c.Groups = append(slices.Clip(c.Groups), r.AntiAffinity)
	}
}

// removeStandby undoes AddStandby.
func (c *Cell) removeStandby(primary Cell, r Request) {
	c.Load = c.Load.Less(r.Expected.replicated())
	c.changeGroup(primary, -1, -r.Expected.Connections)
	c.Workspaces--
	if i := slices.Index(c.Groups, r.AntiAffinity); i >= 0 {
		c.Groups = slices.Delete(slices.Clone(c.Groups), i, i+1)
	}
}

// changeGroup copies c.Standbys before it changes a group, because copies of c share the slice.
func (c *Cell) changeGroup(primary Cell, workspaces, connections int) {
	c.Standbys = slices.Clone(c.Standbys)
	i, found := slices.BinarySearchFunc(c.Standbys, primary.ID, func(g StandbyGroup, id topology.CellID) int { return cmp.Compare(g.Primary, id) })
	if !found {
		c.Standbys = slices.Insert(c.Standbys, i, StandbyGroup{Primary: primary.ID, Region: primary.Region, Zone: primary.Zone})
	}
	g := &c.Standbys[i]
	g.Workspaces, g.Connections = g.Workspaces+workspaces, g.Connections+connections
	if g.Workspaces <= 0 {
		c.Standbys = slices.Delete(c.Standbys, i, i+1)
	}
}

// Reserved returns the connections that c would take over in the worst single failure: the loss of
// one cell, of one other zone, or of one other region.
func (c *Cell) Reserved() (worst int) {
	for _, g := range c.Standbys {
		lost := 0
		for _, o := range c.Standbys {
			inOtherZone := g.Zone != "" && g.Zone == o.Zone && g.Zone != c.Zone
			if o.Primary == g.Primary || o.Region == g.Region && (g.Region != c.Region || inOtherZone) {
				lost += o.Connections
			}
		}
		worst = max(worst, lost)
	}
	return worst
}

// retained rejects a cell that keeps the workspace's data from before a forced failover or a
// restore, because a new copy would overwrite it. It also rejects one that has yet to delete a copy.
func retained(_ State, r Request, c Cell) []string {
	if slices.Contains(r.Deleting, c.ID) {
		return []string{"it has not yet deleted its former copy of the workspace"}
	}
	if !slices.Contains(r.Retained, c.ID) {
		return nil
	}
	return []string{fmt.Sprintf("it retains a copy of the workspace, which must be discarded first (parley workspace discard-copy %s --cell %s)", r.Workspace, c.ID)}
}
