package rebalance

import (
	"cmp"
	"math"
	"slices"
	"time"

	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/placement"
	"parley/regions"
)

const (
	// loadWindow is the period over which plans take the median of a load. A change of load therefore counts in full once
	// it has lasted for half of that, and a shorter burst does not count at all.
	loadWindow = time.Minute
	// defaultReportPeriod applies to the reports that do not state their period.
	defaultReportPeriod = 3 * time.Second
	// sizeDelay exceeds the time that a cell takes to measure the size of a workspace that has moved there.
	sizeDelay = time.Hour
)

// cellLoad is the recent load of a cell, without that of the workspaces which its reports name.
type cellLoad struct {
	series
	throttling map[topology.WorkspaceID]throttleHistory
}

// workspaceLoad is the recent load of a workspace. It follows the workspace from cell to cell, so a plan is accurate
// right after a move.
type workspaceLoad struct {
	series
	cell    topology.CellID // of the latest sample
	arrived time.Time       // in that cell; zero if no move has been observed
}

// Record adds the cells' load reports. It ignores those that it already has.
func (r *Rebalancer) Record(s *state.State, reports map[topology.CellID]regions.Load) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fresh, named := map[topology.CellID]regions.Load{}, map[topology.WorkspaceID]placement.Load{}
	for _, report := range reports {
		c := r.cells[report.Cell]
		if !report.At.After(c.until) {
			continue
		}
		rest := loadOf(regions.TopWorkspace{
			Connections: report.Connections, PostsPerS: report.PostsPerS, SearchesPerS: report.SearchesPerS,
			DeliveriesPerS: report.DeliveriesPerS, BytesStored: report.BytesStored, Usage: report.Usage,
		})
		for _, w := range report.Top {
			rest = rest.Less(loadOf(w))
			if s.Workspaces[string(w.Workspace)].Cell != string(report.Cell) { // it has just left
				continue
			}
			named[w.Workspace] = loadOf(w)
			if _, known := r.workspaces[w.Workspace]; !known {
				r.workspaces[w.Workspace] = workspaceLoad{series: c.idle(), cell: report.Cell}
			}
		}
		c.recordThrottling(report)
		c.add(report, rest)
		r.cells[report.Cell], fresh[report.Cell] = c, report
	}
	if len(fresh) > 0 {
		r.recordWorkspaces(s, fresh, named)
	}
}

// recordWorkspaces adds a sample to each known workspace whose cell has reported. One that the report omits counts as idle.
func (r *Rebalancer) recordWorkspaces(
	s *state.State, reports map[topology.CellID]regions.Load, named map[topology.WorkspaceID]placement.Load,
) {
	for id, w := range r.workspaces {
		row, exists := s.Workspaces[string(id)]
		if report, ok := reports[topology.CellID(row.Cell)]; ok && report.At.After(w.until) {
			load := named[id]
			if w.cell != report.Cell {
				w.cell, w.arrived = report.Cell, report.At
			}
			if report.At.Sub(w.arrived) < sizeDelay {
				load.BytesStored = cmp.Or(load.BytesStored, w.latest().BytesStored)
			}
			w.add(report, load)
			r.workspaces[id] = w
		}
		_, listed := named[id]
		if !exists || !listed && !slices.ContainsFunc(w.samples, func(v sample) bool { return v.load != placement.Load{} }) {
			delete(r.workspaces, id)
		}
	}
}

// recordThrottling must precede the addition of the report to the series.
func (c *cellLoad) recordThrottling(report regions.Load) {
	fractions := map[topology.WorkspaceID]float64{}
	for id := range c.throttling {
		fractions[id] = 0
	}
	for _, w := range report.Top {
		if w.Usage.Throttled > 0 {
			fractions[w.Workspace] = w.Usage.Throttled
		}
	}
	next := make(map[topology.WorkspaceID]throttleHistory, len(fractions))
	for id, fraction := range fractions {
		if h := c.throttling[id].update(c.until, report, fraction); len(h.samples) > 0 {
			next[id] = h
		}
	}
	c.throttling = next
}

// throttlingOf returns how a cell has throttled a workspace. If a throttled workspace has left since the cell's latest
// report, that report no longer shows that the others are throttled.
func (r *Rebalancer) throttlingOf(s *state.State, cell topology.CellID, id topology.WorkspaceID) placement.Throttling {
	c := r.cells[cell]
	t := c.throttling[id].summary(c.until)
	for other, h := range c.throttling {
		t.Ongoing = t.Ongoing && (s.Workspaces[string(other)].Cell == string(cell) || !h.summary(c.until).Ongoing)
	}
	return t
}

func loadOf(w regions.TopWorkspace) placement.Load {
	return placement.Load{
		Connections: w.Connections, PostsPerS: w.PostsPerS, SearchesPerS: w.SearchesPerS, DeliveriesPerS: w.DeliveriesPerS,
		BytesStored: w.BytesStored, RequestsPerS: w.Usage.RequestsPerS, Cost: w.Usage.Cost.Total(),
	}
}

// series holds the samples of the last loadWindow, oldest first.
type series struct {
	samples []sample
	until   time.Time // the end of the latest sample
}

// sample is a load that lasts until the next sample, because a cell does not report an unchanged load every time.
type sample struct {
	from time.Time
	load placement.Load
}

func (s *series) add(report regions.Load, load placement.Load) {
	from := report.At.Add(-cmp.Or(time.Duration(report.PeriodS*float64(time.Second)), defaultReportPeriod))
	if from.Before(s.until) { // the periods of a cell's processes overlap
		from = s.until
	}
	if from.Sub(s.until) > loadWindow { // the cell or this leader was away
		s.samples = nil
	}
	s.samples, s.until = append(s.samples, sample{from, load}), report.At
	for len(s.samples) > 1 && s.until.Sub(s.samples[1].from) >= loadWindow {
		s.samples = s.samples[1:]
	}
}

// idle returns a series without load that covers the same time.
func (s *series) idle() series {
	if len(s.samples) == 0 {
		return series{}
	}
	return series{samples: []sample{{from: s.samples[0].from}}, until: s.until}
}

func (s *series) latest() placement.Load {
	if len(s.samples) == 0 {
		return placement.Load{}
	}
	return s.samples[len(s.samples)-1].load
}

// duration returns how much of sample i lies within the given time before the end of the series.
func (s *series) duration(i int, within time.Duration) time.Duration {
	end := time.Duration(0)
	if i+1 < len(s.samples) {
		end = s.until.Sub(s.samples[i+1].from)
	}
	return max(0, min(s.until.Sub(s.samples[i].from), within)-end)
}

// smoothed returns the load that plans work with. Requests and their cost only rank throttled workspaces, so they are
// means over the time in which throttling is measured.
func (s *series) smoothed() placement.Load {
	weights := make([]time.Duration, len(s.samples))
	var requests, cost, seconds float64
	for i, v := range s.samples {
		recent := s.duration(i, placement.ThrottleWindow).Seconds()
		requests, cost, seconds = requests+recent*v.load.RequestsPerS, cost+recent*v.load.Cost, seconds+recent
		weights[i] = s.duration(i, loadWindow)
	}
	if seconds == 0 {
		return placement.Load{}
	}
	return placement.Load{
		Connections:    int(math.Round(s.median(weights, func(l *placement.Load) float64 { return float64(l.Connections) }))),
		PostsPerS:      s.median(weights, func(l *placement.Load) float64 { return l.PostsPerS }),
		SearchesPerS:   s.median(weights, func(l *placement.Load) float64 { return l.SearchesPerS }),
		DeliveriesPerS: s.median(weights, func(l *placement.Load) float64 { return l.DeliveriesPerS }),
		BytesStored:    max(0, s.latest().BytesStored), RequestsPerS: max(0, requests/seconds), Cost: max(0, cost/seconds),
	}
}

// median returns the highest value that a metric has reached for half of loadWindow, or its minimum if the series is
// shorter than that.
func (s *series) median(weights []time.Duration, metric func(*placement.Load) float64) (level float64) {
	type point struct {
		value  float64
		weight time.Duration
	}
	points := make([]point, 0, loadWindow/time.Second) // a constant capacity keeps it on the stack
	for i := range s.samples {
		points = append(points, point{metric(&s.samples[i].load), weights[i]})
	}
	slices.SortFunc(points, func(a, b point) int { return cmp.Compare(b.value, a.value) })
	var reached time.Duration
	for i := 0; i < len(points) && reached < loadWindow/2; i++ {
		level, reached = points[i].value, reached+points[i].weight
	}
	return max(0, level)
}
