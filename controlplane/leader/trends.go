package leader

import (
	"math"
	"slices"
	"sync"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/topology"
	"parley/placement"
	"parley/regions"
)

// Trends tracks the smoothed load of cells and workspaces. A single report covers three seconds,
// which is too short to show how much room a workspace needs.
type Trends struct {
	mu    sync.Mutex
	cells map[topology.CellID]cellTrend
}

type cellTrend struct {
	trend
	workspaces map[topology.WorkspaceID]trend
	peaks      [peakHours]peak
	minutes    []minuteBucket // the last hour, oldest first
}

// minuteBucket holds the sums of a cell's reports in one minute.
type minuteBucket struct {
	at                                    int64 // minutes since the Unix epoch
	reports, connections, posts, searches float64
}

const historyMinutes = 60

// recordMinute adds a report to its bucket. It copies the slice because readers may still hold the
// old one.
func (c *cellTrend) recordMinute(l regions.Load) {
	at := l.At.Unix() / 60
	all := slices.Clone(c.minutes)
	if n := len(all); n == 0 || all[n-1].at < at {
		all = append(all, minuteBucket{at: at})
	}
	m := &all[len(all)-1]
	m.reports, m.connections, m.posts, m.searches = m.reports+1, m.connections+float64(l.Connections), m.posts+l.PostsPerS, m.searches+l.SearchesPerS
	c.minutes = all[max(0, len(all)-historyMinutes):]
}

// lastHour returns a cell's buckets for the last hour. Minutes in which this node was not the
// leader or received no report are missing.
func (t *Trends) lastHour(id topology.CellID, now time.Time) []minuteBucket {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.cells[id].minutes
	i := slices.IndexFunc(all, func(m minuteBucket) bool { return m.at > now.Unix()/60-historyMinutes })
	if i < 0 {
		return nil
	}
	return all[i:]
}

// peak holds the maximum of each load metric in one hour.
type peak struct {
	hour int64 // hours since the Unix epoch
	placement.Load
}

// peakHours is the number of hourly peaks retained.
const peakHours = 24

func (c *cellTrend) recordPeak(l placement.Load) {
	hour := c.at.Unix() / int64(time.Hour/time.Second)
	p := &c.peaks[hour%peakHours]
	if p.hour != hour {
		*p = peak{hour: hour}
	}
	p.Load = MaxLoad(p.Load, l)
}

// MaxLoad returns the larger value of each dimension.
func MaxLoad(a, b placement.Load) placement.Load {
	return placement.Load{
		Connections: max(a.Connections, b.Connections), PostsPerS: max(a.PostsPerS, b.PostsPerS), SearchesPerS: max(a.SearchesPerS, b.SearchesPerS),
		DeliveriesPerS: max(a.DeliveriesPerS, b.DeliveriesPerS), BytesStored: max(a.BytesStored, b.BytesStored),
	}
}

// trend is an exponentially weighted moving average. A sample's weight falls to about a third after
// trendTimeConstant.
type trend struct {
	at                                               time.Time // time of the last report
	connections, posts, searches, deliveries, stored float64
}

const trendTimeConstant = 30 * time.Second

func (t trend) update(at time.Time, l placement.Load) trend {
	if !at.After(t.at) { // duplicate report
		return t
	}
	weight := 1.0
	if !t.at.IsZero() {
		weight = 1 - math.Exp(-at.Sub(t.at).Seconds()/trendTimeConstant.Seconds())
	}
	toward := func(was, is float64) float64 { return was + weight*(is-was) }
	return trend{
		at, toward(t.connections, float64(l.Connections)), toward(t.posts, l.PostsPerS), toward(t.searches, l.SearchesPerS),
		toward(t.deliveries, l.DeliveriesPerS), toward(t.stored, float64(l.BytesStored)),
	}
}

func (t trend) load() placement.Load {
	return placement.Load{
		Connections: int(math.Round(t.connections)), PostsPerS: t.posts, SearchesPerS: t.searches, DeliveriesPerS: t.deliveries, BytesStored: int64(t.stored),
	}
}

// negligible reports whether the load is too low to keep tracking.
func (t trend) negligible() bool {
	return t.connections < 0.5 && t.posts < 0.01 && t.searches < 0.01 && t.deliveries < 0.1 && t.stored < 1<<20
}

// LoadOf converts a cell's load report to a placement.Load.
func LoadOf(l regions.Load) placement.Load {
	return placement.Load{
		Connections: l.Connections, PostsPerS: l.PostsPerS, SearchesPerS: l.SearchesPerS, DeliveriesPerS: l.DeliveriesPerS, BytesStored: l.BytesStored,
	}
}

// LoadOfWorkspace converts a workspace's entry in a report to a placement.Load.
func LoadOfWorkspace(w regions.TopWorkspace) placement.Load {
	return placement.Load{
		Connections: w.Connections, PostsPerS: w.PostsPerS, SearchesPerS: w.SearchesPerS, DeliveriesPerS: w.DeliveriesPerS, BytesStored: w.BytesStored,
	}
}

// record adds the cells' reports. A workspace that is missing from a report counts as idle, so that
// the averages of a cell and its workspaces decay at the same rate.
func (t *Trends) record(loads []regions.Load) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cells == nil {
		t.cells = map[topology.CellID]cellTrend{}
	}
	for _, l := range loads {
		c := t.cells[l.Cell]
		if l.At.After(c.at) {
			c.recordMinute(l)
		}
		named := make(map[topology.WorkspaceID]regions.TopWorkspace, len(l.Top))
		for id := range c.workspaces {
			named[id] = regions.TopWorkspace{}
		}
		for _, w := range l.Top {
			named[w.Workspace] = w
		}
		workspaces := make(map[topology.WorkspaceID]trend, len(named))
		for id, w := range named {
			was, known := c.workspaces[id]
			if !known {
				was.at = c.at
			}
			now := was.update(l.At, LoadOfWorkspace(w))
			if !now.negligible() {
				workspaces[id] = now
			}
		}
		c.trend, c.workspaces = c.update(l.At, LoadOf(l)), workspaces
		c.recordPeak(LoadOf(l))
		t.cells[l.Cell] = c
	}
}

// Cell returns the recent load of a cell.
func (t *Trends) Cell(id topology.CellID) placement.Load {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cells[id].load()
}

// Peak returns the maximum of each load metric of a cell in the last 24 hours, as observed while
// this node was the leader.
func (t *Trends) Peak(id topology.CellID) (l placement.Load) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.cells[id]
	first := c.at.Add(-peakHours*time.Hour).Unix() / int64(time.Hour/time.Second)
	for _, p := range c.peaks {
		if p.hour > first {
			l = MaxLoad(l, p.Load)
		}
	}
	return l
}

// busiest returns the smoothed loads of a cell's busiest workspaces.
func (t *Trends) busiest(id topology.CellID) map[topology.WorkspaceID]placement.Load {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make(map[topology.WorkspaceID]placement.Load, len(t.cells[id].workspaces))
	for ws, w := range t.cells[id].workspaces {
		out[ws] = w.load()
	}
	return out
}

// LoadSeries returns a cell's mean load in each minute of the last hour.
func (l *Leader) LoadSeries(id string) *controlv1.Trend {
	series := &controlv1.Trend{Cell: id}
	for _, m := range l.Trends.lastHour(topology.CellID(id), l.n.Deps.Now()) {
		series.AtUs = append(series.AtUs, m.at*60e6)
		series.Connections = append(series.Connections, m.connections/m.reports)
		series.PostsPerS = append(series.PostsPerS, m.posts/m.reports)
		series.SearchesPerS = append(series.SearchesPerS, m.searches/m.reports)
	}
	return series
}
