package placement

import (
	"fmt"
	"slices"

	"parley/internal/topology"
)

// MaxPartners limits the cells that one cell replicates to or from, and thereby the cells that its
// failure affects.
const MaxPartners = 4

// partners rejects a move that would give the target or the standby's cell too many partners.
func partners(s State, r Request, c Cell) []string {
	if r.Standby == "" || r.Standby == c.ID {
		return nil
	}
	return s.checkPair(c.ID, r.Standby)
}

// checkPair returns the reasons why two cells cannot become partners.
func (s State) checkPair(a, b topology.CellID) (reasons []string) {
	if slices.Contains(s.partnersOf(a), b) {
		return nil
	}
	pair := []Cell{s.cell(a), s.cell(b)}
	for i, c := range pair {
		// Partners that are to be replaced do not count, so that their replacements can take over: cells that are being
		// drained, and those in c's own zone if the new partner is outside it.
		id, spreads := c.ID, pair[1-i].separationFrom(c) == otherZone
		active := slices.DeleteFunc(s.partnersOf(id), func(p topology.CellID) bool {
			partner := s.cell(p)
			return partner.State != Active || spreads && c.SharesZone(partner)
		})
		if len(active) >= MaxPartners {
			reasons = append(reasons, fmt.Sprintf("cell %s already replicates with %d cells %v, and the limit is %d", id, len(active), active, MaxPartners))
		}
	}
	return reasons
}

// partnersOf returns the cells that hold the standbys of a cell's workspaces or the primaries of its
// standbys, sorted by ID.
func (s State) partnersOf(id topology.CellID) (out []topology.CellID) {
	for i := range s.Cells {
		c := &s.Cells[i]
		for _, g := range c.Standbys {
			switch id {
			case c.ID:
				out = append(out, g.Primary)
			case g.Primary:
				out = append(out, c.ID)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
