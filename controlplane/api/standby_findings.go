package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/controlplane/failover"
	"parley/controlplane/state"
	"parley/internal/problem"
	"parley/internal/transport/pathmtu"
)

// standbyStallAfter is how long a standby may be unready without progress before that is a problem. A restart of its
// cell or a move takes less.
const standbyStallAfter = 2 * time.Minute

// unreadyStandby is a workspace that should have a ready standby, and has had none for standbyStallAfter.
type unreadyStandby struct {
	id, slug, primary string
	standby           state.Standby // its Cell is empty if none is placed
	since             time.Time
	progress          failover.Progress
}

// standbyFindings describes the standbys that stay unready.
func (a *Server) standbyFindings() []string {
	now := a.n.Deps.Now()
	var unready []unreadyStandby
	var busy map[string]bool
	a.n.FSM.Read(func(s *state.State) { unready, busy = unreadyStandbys(s, now) })
	for i := range unready {
		unready[i].progress = a.lead.StandbyProgress(unready[i].id)
	}
	return describeStalledStandbys(unready, busy, a.lead.CellHealth(), now, a.standbyObstacle)
}

// standbyObstacle names the operation or the former copy without which a workspace could get a new standby, with the remedy.
// It returns "" if there is none.
func (a *Server) standbyObstacle(id string) string {
	if err := a.checkReconciled(); err != nil {
		return problem.Show(err)
	}
	w, err := a.workspace(id)
	if err != nil {
		return ""
	}
	r := a.replication(id)
	avoid := r.StandbyCells()
	if r.HasStandbyIn(r.Policy.Cell) { // an operator would name another
		r.Policy = withPolicyName(r.Policy, string(state.StandbyAuto))
	}
	cell := string(a.decideStandby(w, r, avoid).Cell)
	if r.Former = nil; cell == "" {
		cell = cmp.Or(string(a.decideStandby(w, r, avoid).Cell), a.operationTarget(w))
	}
	a.n.FSM.Read(func(s *state.State) {
		if f, ok := s.Replication[id].FormerIn(cell); ok && !f.Retained { // a restore in the primary's cell delays its comparison
			err = s.CheckOperations(w, w.Cell)
		}
		err = cmp.Or(err, s.CheckNoFormerCopy(w, cell), s.CheckOperations(w, cell))
	})
	if err == nil {
		return ""
	}
	return problem.Show(err)
}

// unreadyStandbys returns the candidates for a finding, sorted by slug. busy holds the cells in which a standby has
// recently become ready.
func unreadyStandbys(s *state.State, now time.Time) (unready []unreadyStandby, busy map[string]bool) {
	busy = map[string]bool{}
	for id, r := range s.Replication {
		w, since := s.Workspaces[id], time.UnixMicro(r.Unready)
		switch {
		case r.Standby.Ready() && now.Sub(time.UnixMicro(r.Standby.Since)) < standbyStallAfter:
			busy[r.Standby.Cell] = true
		case w.State == state.WorkspaceActive && r.Unready != 0 && now.Sub(since) >= standbyStallAfter && !s.StandbyWaived(id):
			unready = append(unready, unreadyStandby{id: id, slug: w.Slug, primary: w.Cell, standby: r.Standby, since: since})
		}
	}
	slices.SortFunc(unready, func(a, b unreadyStandby) int { return cmp.Compare(a.slug, b.slug) })
	return unready, busy
}

// describeStalledStandbys returns one finding for each pair of cells with standbys that make no progress. It adds the
// cells that are seeding a standby to busy. obstacle is like Server.standbyObstacle.
func describeStalledStandbys(
	unready []unreadyStandby, busy map[string]bool, health map[string]failover.Health, now time.Time, obstacle func(id string) string,
) []string {
	advancing := func(u unreadyStandby) bool { return now.Sub(u.progress.Advanced) < standbyStallAfter }
	for _, u := range unready {
		busy[u.standby.Cell] = busy[u.standby.Cell] || advancing(u)
	}
	stalled := map[string][]unreadyStandby{} // by the beginning of the finding
	for _, u := range unready {
		blocked := u.linkFault(health) != ""
		queued := busy[u.standby.Cell] && !u.progress.State.Seeded && u.lastError() == "" // a cell seeds a few standbys at a time
		if !blocked && (advancing(u) || queued) {
			continue
		}
		subject := fmt.Sprintf("standbys of cell %s in cell %s are not ready", u.primary, u.standby.Cell)
		if u.standby.Cell == "" {
			subject = fmt.Sprintf("standbys of cell %s cannot be placed", u.primary)
		}
		stalled[subject] = append(stalled[subject], u)
	}
	var findings []string
	for _, subject := range slices.Sorted(maps.Keys(stalled)) {
		group := stalled[subject]
		slugs := make([]string, len(group))
		for i, u := range group {
			slugs[i] = u.slug
		}
		findings = append(findings, fmt.Sprintf("%s: %s could not fail over for the last %s; %s",
			subject, nameWorkspaces(slugs), now.Sub(group[0].since).Round(time.Minute), group[0].explain(health, obstacle(group[0].id))))
	}
	return findings
}

// explain returns why the standby is not ready, and the remedy.
func (u unreadyStandby) explain(health map[string]failover.Health, obstacle string) string {
	fault, cause := u.linkFault(health), cmp.Or(u.lastError(), u.standby.Why, "the copy makes no progress")
	lost := health[u.primary].FailingSince.IsZero() && !health[u.standby.Cell].FailingSince.IsZero()
	switch {
	case u.standby.Cell == "" && obstacle != "":
		return obstacle
	case u.standby.Cell == "":
		return fmt.Sprintf("%s; see `parley workspace why %s`, and add a cell or run `parley workspace update %[2]s --standby none`",
			cmp.Or(u.lastError(), "no cell can hold the standby"), u.slug)
	case lost && obstacle != "":
		return fault + "; it cannot be replaced, because " + obstacle
	case lost:
		return fmt.Sprintf("%s, or run `parley workspace update %s --standby CELL`", fault, u.slug)
	case fault != "":
		return fault
	case obstacle != "":
		return fmt.Sprintf("%s; see `parley workspace show %s`, and fix that cause; it cannot be replaced, because %s",
			cause, u.slug, obstacle)
	default:
		return fmt.Sprintf("%s; see `parley workspace show %s`, and fix that cause or choose another cell with "+
			"`parley workspace update %[2]s --standby CELL`", cause, u.slug)
	}
}

// lastError returns the latest error of the standby's assignment or copy, on one line.
func (u unreadyStandby) lastError() string {
	text := cmp.Or(u.progress.Error, u.progress.State.Error)
	if c := u.progress.State.Copy; c != nil {
		text = cmp.Or(text, c.Trouble)
	}
	return strings.Join(strings.Fields(text), " ")
}

// linkFault returns the cause and the remedy if one of the two cells is unavailable or cannot reach the other, or "".
func (u unreadyStandby) linkFault(health map[string]failover.Health) string {
	if u.standby.Cell == "" {
		return ""
	}
	for _, cell := range []string{u.primary, u.standby.Cell} {
		if h := health[cell]; !h.FailingSince.IsZero() {
			return fmt.Sprintf("cell %s is unavailable (%s); start or repair it", cell, h.Error)
		}
	}
	return cmp.Or(heartbeatFault(health, u.primary, u.standby.Cell), heartbeatFault(health, u.standby.Cell, u.primary))
}

// heartbeatWarningAfter is how long heartbeats must fail before a health report warns of it.
const heartbeatWarningAfter = 2 * time.Second

// heartbeatWarnings names the cells that cannot reach each other although the leader reaches both.
func heartbeatWarnings(health map[string]failover.Health) (warnings []string) {
	for _, cell := range slices.Sorted(maps.Keys(health)) {
		for _, p := range health[cell].Report.Partners {
			if fault := heartbeatFault(health, cell, string(p.Cell)); fault != "" {
				warnings = append(warnings, fault)
			}
		}
	}
	return warnings
}

// heartbeatFault returns the cause and the remedy if the heartbeats from one running cell to another fail, or "".
func heartbeatFault(health map[string]failover.Health, from, to string) string {
	p, _ := health[from].Partner(to) // zero unless they are partners
	if !health[from].Up() || !health[to].Up() || p.FailingUS < heartbeatWarningAfter.Microseconds() {
		return ""
	}
	cause := pathmtu.Advice
	if p.Error != "" {
		cause = fmt.Sprintf("cell %s reports: %s; check its log, and that it follows the registry in which cell %s is registered",
			from, p.Error, to)
	}
	return fmt.Sprintf("heartbeats from cell %s to cell %s fail although both are running; %s", from, to, cause)
}
