package placement

import "fmt"

// reservation rejects a move that would raise the reservation in the standby's cell beyond that cell's
// limit, which can happen when primaries gather in one cell or region. A swap needs no check, because
// the source reserves at most the connections that it gives up.
func reservation(s State, r Request, c Cell) (reasons []string) {
	if r.Standby == "" || r.Standby == c.ID || r.Primary == c.ID {
		return nil
	}
	before := s.cell(r.Standby)
	after := before
	after.changeGroup(s.cell(r.Primary), -1, -r.Expected.Connections)
	after.changeGroup(c, 1, r.Expected.Connections)
	increase := after.Reserved() - before.Reserved()
	if increase <= 0 {
		return nil
	}
	before.Capacity = Capacity{Connections: before.Capacity.Connections} // the move changes nothing else there
	for _, why := range capacity(s, Request{Expected: Load{Connections: increase}}, before) {
		reasons = append(reasons, fmt.Sprintf("cell %s has its standby and could not take over after a failure: %s", r.Standby, why))
	}
	return reasons
}
