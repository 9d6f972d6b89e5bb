package placement

import "math"

// Room returns how many more workspaces and connections a cell can accept while keeping its
// headroom, or -1 if there is no limit.
func (s State) Room(c Cell) (workspaces, connections int) {
	d := dimensions(Request{}, c)
	return d[0].remaining(s.headroom()), d[1].remaining(s.headroom())
}

func (d dimension) remaining(headroom float64) int {
	if d.size <= 0 {
		return -1
	}
	return max(0, int(math.Floor(max(d.size*(1-headroom), d.minLimit)-d.used-d.reserved)))
}
