package placement

import (
	"fmt"
	"strconv"
)

// dimension is one capacity limit of a cell.
type dimension struct {
	name                 string
	used, expected, size float64
	minLimit             float64 // always admitted, so that headroom cannot make a small cell unusable
	reserved             float64 // for failovers
}

func dimensions(r Request, c Cell) []dimension {
	return []dimension{
		{"workspaces", float64(c.Workspaces), 1, float64(c.Capacity.Workspaces), 1, 0},
		{"connections", float64(c.Load.Connections), float64(r.Expected.Connections), float64(c.Capacity.Connections), 0, float64(c.Reserved())},
		{"posts/s", c.Load.PostsPerS, r.Expected.PostsPerS, c.Capacity.PostsPerS, 0, 0},
	}
}

// utilization returns the fraction of the capacity that would be used, or 0 if there is no limit.
func (d dimension) utilization() float64 {
	if d.size <= 0 {
		return 0
	}
	return (d.used + d.reserved + d.expected) / d.size
}

// headroom returns the fraction of capacity to leave free.
func (s State) headroom() float64 {
	switch {
	case s.Headroom == 0:
		return DefaultHeadroom
	case s.Headroom < 0:
		return 0
	default:
		return min(s.Headroom, 1)
	}
}

// capacity rejects a cell that would lose its headroom by accepting the workspace. Workspaces are
// indivisible, so a cell with a capacity of one still accepts one.
func capacity(s State, r Request, c Cell) []string {
	var reasons []string
	free := s.headroom()
	for _, d := range dimensions(r, c) {
		limit := d.size * (1 - free)
		why := fmt.Sprintf("%s minus %s%% headroom", formatNumber(d.size), formatNumber(free*100))
		if limit < d.minLimit {
			limit, why = d.minLimit, why+", but never below "+formatNumber(d.minLimit)
		}
		if d.size <= 0 || d.used+d.reserved+d.expected <= limit {
			continue
		}
		used := formatNumber(d.used) + " in use"
		if d.reserved > 0 {
			used += " and " + formatNumber(d.reserved) + " reserved for failovers"
		}
		reasons = append(reasons, fmt.Sprintf("%s: %s plus %s expected exceeds %s (%s)",
			d.name, used, formatNumber(d.expected), formatNumber(limit), why))
	}
	return reasons
}

// formatNumber formats f with at most two decimals and no trailing zeros.
func formatNumber(f float64) string {
	r, err := strconv.ParseFloat(strconv.FormatFloat(f, 'f', 2, 64), 64)
	if err != nil {
		r = f // out of range; do not round
	}
	return strconv.FormatFloat(r, 'f', -1, 64)
}
