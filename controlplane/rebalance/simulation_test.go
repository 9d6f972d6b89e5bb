package rebalance_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/rebalance"
	"parley/controlplane/state"
	"parley/internal/topology"
	"parley/placement"
	"parley/regions"
)

const (
	seed                                = 0
	simulatedCells, simulatedWorkspaces = 20, 300
	day                                 = 24 * time.Hour
	// After the day, the load keeps its level for settlingTime, and then for quietTime. Noise can still lift a cell from just
	// below the threshold to above it, so the moves out of one cell are allowed in that time.
	settlingTime, quietTime = 3 * time.Hour, 2 * time.Hour
)

// TestSimulation_ADayOfShiftingLoad runs automatic rebalancing with the default policy on 20 cells in three zones. The
// workspaces have working hours in different time zones, surges that last hours, and short bursts. One move in eight
// fails or stalls, every move of one workspace fails, and the leader changes every five hours.
func TestSimulation_ADayOfShiftingLoad(t *testing.T) {
	t.Parallel()
	s := newSimulation(t)
	initial := s.copies()
	var with, without float64
	const minutes = int(day / time.Minute)
	for minute := range minutes {
		if minute%300 == 299 {
			s.failOver()
		}
		s.runChecked(time.Minute)
		with, without = with+s.busiestCell(s.copies())/float64(minutes), without+s.busiestCell(initial)/float64(minutes)
	}
	moves := slices.Clone(s.begun)
	s.frozen = s.now
	s.runChecked(settlingTime)
	settling := len(s.begun) - len(moves)
	s.runChecked(quietTime)
	final, late := s.busiestCell(s.copies()), s.begun[len(moves)+settling:]

	t.Logf("%s. Busiest cell relative to the mean, averaged over the day: %.2f, and %.2f without rebalancing. "+
		"Under constant load: %.2f after %d more attempts, and %d late ones", summarize(moves), with, without, final, settling, len(late))
	const tolerated = 1.3 // rebalancing starts at 1.25, and sees the load with noise
	if with > tolerated || final > tolerated || without < tolerated {
		t.Errorf("the busiest cell must stay below %v with rebalancing, and exceed it without", tolerated)
	}
	if slices.ContainsFunc(late, func(a *attempt) bool { return a.From != late[0].From }) {
		t.Errorf("moves out of several cells began after %s of constant load: %v", settlingTime, late)
	}
	s.checkMoves()
}

type simulation struct {
	*cluster

	random   *rand.Rand
	profiles map[string]*profile
	start    time.Time
	frozen   time.Time // if not zero, the load stays as it was then, apart from noise and bursts
	broken   topology.WorkspaceID
	initial  map[string]state.Replication
	spread   map[string]bool // the workspaces whose copies have been in two zones
}

// profile describes the load of a workspace.
type profile struct {
	users              float64 // online at the peak
	posts, recipients  float64 // per online user and second, and per post
	peak               time.Duration
	surgeFrom, surgeTo time.Duration
	burstUntil         time.Time
}

func newSimulation(t *testing.T) *simulation {
	t.Helper()
	cells := make([]string, simulatedCells)
	for i := range cells {
		cells[i] = fmt.Sprintf("cell-%02d", i)
	}
	s := &simulation{
		cluster: newCluster(t, cells...),
		random:  rand.New(rand.NewPCG(seed, 0)), profiles: map[string]*profile{}, spread: map[string]bool{},
	}
	s.start, s.period, s.load, s.fate = s.now, 10*time.Second, s.reportedLoad, s.drawFate
	for i, id := range cells {
		s.zones[id] = fmt.Sprint("zone-", i%3)
	}
	for i := range simulatedWorkspaces {
		id := fmt.Sprintf("w%03d", i)
		s.profiles[id] = s.drawProfile(i)
		s.addWorkspace(id, cells[s.random.IntN(len(cells))])
		s.placeStandby(id)
		s.spread[id] = s.zones[s.Workspaces[id].Cell] != s.zones[s.Replication[id].Standby.Cell]
	}
	s.initial = maps.Clone(s.Replication)
	return s
}

func (s *simulation) drawProfile(rank int) *profile {
	hours := func(from, to float64) time.Duration {
		return time.Duration((from + s.random.Float64()*(to-from)) * float64(time.Hour))
	}
	p := &profile{
		users: 60_000 / math.Sqrt(float64(rank+10)), posts: 0.005 + 0.01*s.random.Float64(), recipients: 10 + 20*s.random.Float64(),
		peak: hours(0, 2) + time.Duration(6*s.random.IntN(3)+6)*time.Hour,
	}
	if s.random.IntN(10) == 0 {
		p.surgeFrom = hours(0, 22)
		p.surgeTo = p.surgeFrom + hours(0.5, 3)
	}
	return p
}

// placeStandby puts a standby where the leader would. One in twenty has a named cell.
func (s *simulation) placeStandby(id string) {
	r := placement.StandbyRequest{Request: leader.PlacementRequest(s.Workspaces[id], state.Replication{}), SameRegion: true}
	cell, mode := placement.DecideStandby(s.placement(), r).Cell, state.StandbyAuto
	if s.random.IntN(20) == 0 {
		mode = state.StandbyNamed
	}
	if cell != "" {
		s.protect(id, string(cell), mode)
	}
}

// lastingLoad returns a workspace's load without noise and bursts.
func (s *simulation) lastingLoad(id string) placement.Load {
	p, at := s.profiles[id], s.now.Sub(s.start)
	if !s.frozen.IsZero() {
		at = s.frozen.Sub(s.start)
	}
	online := p.users * (0.6 + 0.4*math.Cos(2*math.Pi*float64(at-p.peak)/float64(day)))
	posts := online * p.posts
	if p.surgeFrom <= at && at < p.surgeTo {
		posts *= 4
	}
	return placement.Load{Connections: int(online), PostsPerS: posts, DeliveriesPerS: posts * p.recipients}
}

// reportedLoad adds noise of 10 %, and about once an hour a burst of ten times the posts for 20 s.
func (s *simulation) reportedLoad(id string) regions.TopWorkspace {
	p, l, factor := s.profiles[id], s.lastingLoad(id), 0.9+0.2*s.random.Float64()
	if s.now.Sub(p.burstUntil) > time.Minute && s.random.Float64() < s.period.Hours() {
		p.burstUntil = s.now.Add(20 * time.Second)
	}
	if s.now.Before(p.burstUntil) {
		factor *= 10
	}
	return regions.TopWorkspace{Connections: l.Connections, PostsPerS: factor * l.PostsPerS, DeliveriesPerS: factor * l.DeliveriesPerS}
}

func (s *simulation) drawFate(a rebalance.Action) fate {
	if s.broken == "" {
		s.broken = a.Workspace
	}
	switch n := s.random.IntN(32); {
	case a.Workspace == s.broken || n < 3:
		return fails
	case n == 3:
		return stalls
	default:
		return succeeds
	}
}

// copies returns the cells of each workspace's primary and standby.
func (s *simulation) copies() map[string][2]string {
	out := map[string][2]string{}
	for id, w := range s.Workspaces {
		out[id] = [2]string{w.Cell, s.Replication[id].Standby.Cell}
	}
	return out
}

// busiestCell returns the highest ratio of a cell's lasting load to the mean, in any metric.
func (s *simulation) busiestCell(copies map[string][2]string) (highest float64) {
	cells := map[string]placement.Load{}
	for _, id := range slices.Sorted(maps.Keys(copies)) {
		l, primary, standby := s.lastingLoad(id), copies[id][0], copies[id][1]
		if cells[primary] = cells[primary].Plus(l); standby != "" {
			cells[standby] = cells[standby].Plus(placement.Load{PostsPerS: l.PostsPerS})
		}
	}
	var sum placement.Load
	for _, l := range cells {
		sum = sum.Plus(l)
	}
	for _, l := range cells {
		highest = max(highest, float64(l.Connections)/float64(sum.Connections), l.PostsPerS/sum.PostsPerS, l.DeliveriesPerS/sum.DeliveriesPerS)
	}
	return highest * simulatedCells
}

// runChecked lets time pass, and checks after every step that no workspace is less protected than before.
func (s *simulation) runChecked(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); {
		index := s.Index
		if s.step(); s.Index == index {
			continue
		}
		partners := map[string]map[string]bool{}
		for id, was := range s.initial {
			r, primary := s.Replication[id], s.Workspaces[id].Cell
			spread := s.zones[primary] != s.zones[r.Standby.Cell]
			if !r.Standby.Ready() || r.Policy != was.Policy || s.spread[id] && !spread {
				s.t.Fatalf("%s: workspace %s in %s had %+v, and now has %+v", s.now, id, primary, was, r)
			}
			s.spread[id] = spread
			for a, b := range map[string]string{primary: r.Standby.Cell, r.Standby.Cell: primary} {
				if partners[a] == nil {
					partners[a] = map[string]bool{}
				}
				if partners[a][b] = true; len(partners[a]) > placement.MaxPartners {
					s.t.Fatalf("%s: cell %s replicates with %v", s.now, a, partners[a])
				}
			}
		}
		if len(s.pending) > 2 {
			s.t.Fatalf("%s: these moves run at once: %v", s.now, s.pending)
		}
	}
}

// checkMoves checks the hourly limit, the cooldown, and that no workspace has moved back and forth.
func (s *simulation) checkMoves() {
	for i, a := range s.begun {
		if limit := s.Rules().MovesPerHour; i >= limit && a.at.Sub(s.begun[i-limit].at) < time.Hour {
			s.t.Errorf("%s: more than %d moves in an hour", a.at, limit)
		}
		for _, earlier := range s.begun[:i] {
			if earlier.Workspace != a.Workspace || earlier.succeeded.IsZero() {
				continue
			}
			if since := a.at.Sub(earlier.at); since < time.Hour || since < day && a.To == earlier.From {
				s.t.Errorf("%s follows %s after %s", a, earlier, since)
			}
		}
	}
}

func summarize(attempts []*attempt) string {
	var primaries, standbys, most int
	perWorkspace := map[topology.WorkspaceID]int{}
	for _, a := range attempts {
		switch {
		case a.succeeded.IsZero():
			continue
		case a.Standby:
			standbys++
		default:
			primaries++
		}
		perWorkspace[a.Workspace]++
		most = max(most, perWorkspace[a.Workspace])
	}
	return fmt.Sprintf("%d moves of workspaces and %d of standbys, at most %d for one workspace, and %d failed attempts",
		primaries, standbys, most, len(attempts)-primaries-standbys)
}
