// Failover models standbys and failover: one workspace, one channel, a directory, three cells, the
// Raft log and a client that resumes from its cursors.
//
// There are no clocks and no failure detector, so Raft may fail over or degrade at any moment. A
// dead, paused or partitioned cell is one that takes no steps. Any past assignment can reach any
// cell at any time, or never. Batches and confirmations are delayed, lost and repeated. Each
// scenario limits the Raft entries and the kinds of event.
//
// Run: go run ./migration/model/failover [SCENARIO...]
package main

import (
	"fmt"
	"os"
	"slices"

	"parley/migration/model/bfs"
)

// Kinds of event that a scenario allows, in addition to one post, joining and automatic failover.
const (
	twoPosts = 1 << iota
	revokes
	grants
	restarts
	degrades
	attaches
	forces
	moves
	resumes
	rollbacks
	rewinds
	replaces
	witnesses
	compares
	tears
	corrupts
	leases
	evacuates // restricts moves to swaps
	precopies // begins during the only move, and attaches one standby before its cutover
	restores
)

type scenario struct {
	name    string
	entries uint8
	allows  int
}

// A flaw is one guard removed.
type flaw string

const (
	lateOrders      flaw = "older assignments are applied"
	anySender       flaw = "standby accepts any sender"
	oldConfirmation flaw = "former standby confirms"
	logFirst        flaw = "log overtakes directory"
	showEarly       flaw = "post does not wait"
	takeoverShows   flaw = "recovered change does not wait"
	directoryAlone  flaw = "directory write does not wait"
	earlyURev       flaw = "unconfirmed urev is sent"
	noBarrier       flaw = "join without barrier"
	earlyPass       flaw = "join counts an earlier pass"
	staleReport     flaw = "report of an older version counts"
	timeout         flaw = "primary degrades on a timeout"
	promoteJoining  flaw = "joining standby is promoted"
	moveSurvives    flaw = "failover leaves a move running"
	keepsAccepting  flaw = "promoted cell accepts batches"
	noDrain         flaw = "promotion without barrier"
	noTimeline      flaw = "forced failover keeps timeline"
	dropForced      flaw = "forced failover drops the old copy"
	moveUndrained   flaw = "move commits ahead of standby"
	swapWipes       flaw = "swap empties the source"
	inheritReady    flaw = "new standby inherits ready"
	oldCheckpoint   flaw = "batch has an earlier checkpoint"
	bareCommit      flaw = "commit has no checkpoint"
	anyCheckpoint   flaw = "standby admits any checkpoint"
	bareJournal     flaw = "journal has no checkpoint"
	keepsPrimary    flaw = "rollback ignores a ready standby"
	dropStandby     flaw = "rollback drops the standby"
	sameTimeline    flaw = "rollback keeps timeline"
	trustsPrimary   flaw = "unverified primary degrades its standby"
	trustsStandby   flaw = "unverified standby is promoted"
	keepsTail       flaw = "former primary keeps its tail"
	showsTail       flaw = "former primary shows its tail"
	rewindsAll      flaw = "rewind discards what history lacks"
	skipReplacement flaw = "primary does not wait for a replacement"
	skipReplaced    flaw = "primary waits only for the replacement"
	noComparison    flaw = "former copy catches up without a comparison"
	trustsRestart   flaw = "comparison ignores the successor's restart"
	verifiesShown   flaw = "restarted standby verifies only visible changes"
	comparesClone   flaw = "survivor is compared with its clone"
	anyResponse     flaw = "any response renews the lease"
	deposesSource   flaw = "refusal ends the role of a move's source"
	staleUndo       flaw = "aborted restore puts back an old assignment"
	asideAlone      flaw = "data that is set aside does not wait"
)

const stateLimit = 3_000_000

func main() {
	var (
		rejoin    = scenario{"degrade and rejoin", 6, twoPosts | restarts | degrades | resumes}
		directory = scenario{"directory writes", 4, revokes | grants | degrades | resumes}
		replace   = scenario{"new standby, forced failover", 5, degrades | attaches | forces}
		clients   = scenario{"clients of a forced failover", 3, twoPosts | degrades | forces | resumes}
		moving    = scenario{"moves", 5, moves | degrades}
		movingDir = scenario{"moves with directory writes", 3, moves | grants | resumes}
		failback  = scenario{"failback", 5, moves | attaches}
		reverted  = scenario{"rollback", 3, twoPosts | degrades | rollbacks}
		idle      = scenario{"rollback of the directory", 2, revokes | grants | rollbacks}
		cursors   = scenario{"clients of a rollback", 2, twoPosts | degrades | resumes | rollbacks}
		quorum    = scenario{"checkpoints in Raft", 2, degrades | rollbacks | witnesses}
		returns   = scenario{"former primary returns", 5, twoPosts | restarts | rewinds}
		returnDir = scenario{"it returns with directory writes", 4, revokes | rewinds}
		anyCopy   = scenario{"forced failover to a former primary", 4, twoPosts | degrades | forces | rewinds}
		gradual   = scenario{"replacement of a ready standby", 4, twoPosts | degrades | replaces}
		torn      = scenario{"standby loses its last change", 5, twoPosts | rewinds | compares | tears}
		lateBoot  = scenario{"former primary boots late", 5, attaches | rewinds | compares | tears}
		badFile   = scenario{"damaged file", 5, attaches | rewinds | compares | corrupts}
		reused    = scenario{"former standby catches up", 5, attaches | rewinds | compares}
		refused   = scenario{"leases", 4, rewinds | leases}
		refusedIn = scenario{"leases during moves", 3, moves | leases}
		evacuated = scenario{"evacuation", 8, evacuates | moves | rewinds | replaces}
		precopy   = scenario{"new standby during a move", 6, precopies | moves | attaches | grants}
		restoring = scenario{"restore in the primary's cell", 4, restores | restarts | degrades | attaches}
	)
	ok := true
	for _, sc := range []scenario{
		rejoin, directory, replace, clients, moving, movingDir, failback, reverted, idle, cursors, quorum, returns, returnDir, anyCopy, gradual,
		torn, lateBoot, badFile, reused, refused, refusedIn, evacuated, precopy, restoring,
	} {
		if !selected(sc) {
			continue
		}
		r := search(sc, "")
		bfs.Print(sc.name, "holds", r)
		ok = ok && r.Bad == "" && !r.Cut
	}
	if selected(evacuated) {
		r := newModel(evacuated, "").run((*model).findEvacuation)
		bfs.Print("no evacuation finishes", "broken", r)
		ok = ok && r.Bad != ""
	}
	for _, sc := range []scenario{precopy, restoring} {
		if selected(sc) {
			r := newModel(sc, "").run((*model).findPromotionOfNewStandby)
			bfs.Print("no new standby is promoted", "broken", r)
			ok = ok && r.Bad != ""
		}
	}
	for _, v := range []struct {
		flaw flaw
		in   scenario
	}{
		{lateOrders, rejoin},
		{anySender, replace},
		{oldConfirmation, replace},
		{logFirst, directory},
		{showEarly, rejoin},
		{takeoverShows, rejoin},
		{directoryAlone, directory},
		{earlyURev, directory},
		{noBarrier, rejoin},
		{earlyPass, rejoin},
		{staleReport, rejoin},
		{timeout, rejoin},
		{promoteJoining, rejoin},
		{moveSurvives, moving},
		{keepsAccepting, rejoin},
		{noDrain, rejoin},
		{noTimeline, clients},
		{dropForced, replace},
		{moveUndrained, movingDir},
		{swapWipes, moving},
		{inheritReady, replace},
		{oldCheckpoint, idle},
		{bareCommit, reverted},
		{anyCheckpoint, idle},
		{bareJournal, idle},
		{keepsPrimary, reverted},
		{dropStandby, reverted},
		{sameTimeline, cursors},
		{trustsPrimary, quorum},
		{trustsStandby, quorum},
		{keepsTail, returns},
		{showsTail, returns},
		{rewindsAll, returns},
		{skipReplacement, gradual},
		{skipReplaced, gradual},
		{noComparison, torn},
		{trustsRestart, lateBoot},
		{verifiesShown, torn},
		{comparesClone, badFile},
		{anyResponse, refused},
		{deposesSource, refusedIn},
		{noDrain, evacuated},
		{swapWipes, evacuated},
		{keepsTail, evacuated},
		{skipReplacement, evacuated},
		{skipReplaced, evacuated},
		{inheritReady, precopy},
		{moveSurvives, precopy},
		{moveUndrained, precopy},
		{staleUndo, restoring},
		{asideAlone, restoring},
	} {
		if !selected(v.in) {
			continue
		}
		r := search(v.in, v.flaw)
		bfs.Print(string(v.flaw), "broken", r)
		ok = ok && r.Bad != ""
	}
	if !ok {
		fmt.Fprintln(os.Stderr, "a result is not as expected")
		os.Exit(1)
	}
}

func selected(sc scenario) bool { return len(os.Args) == 1 || slices.Contains(os.Args[1:], sc.name) }

type action struct {
	label string
	do    func(*state) bool
}

type model struct {
	scenario
	flaw    flaw
	actions []action
	records []*record // interned to keep states small; index 0 is unused
	ids     map[record]uint32
}

// add adds an action if the scenario allows it.
func (m *model) add(needs int, label string, do func(*state) bool) {
	if m.allows&needs == needs {
		m.actions = append(m.actions, action{label, do})
	}
}

func (m *model) intern(r record) uint32 {
	id, ok := m.ids[r]
	if !ok {
		id = uint32(len(m.records))
		m.records, m.ids[r] = append(m.records, &r), id
	}
	return id
}

func search(sc scenario, f flaw) bfs.Result { return newModel(sc, f).run((*model).invariant) }

func newModel(sc scenario, f flaw) *model {
	m := &model{scenario: sc, flaw: f, records: []*record{nil}, ids: map[record]uint32{}}
	m.addControlPlane()
	m.addRollback()
	m.addWitness()
	m.addReplacement()
	m.addDamage()
	for i := range uint8(cells) {
		m.addOrders(i)
		m.addRequests(i)
		m.addStream(i)
		m.addRewind(i)
		m.addGate(i)
		m.addLease(i)
		m.addRestore(i)
	}
	return m
}

// run searches for a state that check objects to.
func (m *model) run(check func(*model, state) string) bfs.Result {
	id := m.intern(record{Primary: 0, Standby: 1, StandbyID: 1, Status: ready, From: nobody, To: m.firstTarget(), Next: nobody})
	start := state{Raft: id, Cell: [cells]cell{{Role: primary, Record: id}, {Role: standby, StandbyID: 1, Record: id, Seeded: true}, {Record: id}}}
	n := new(state)
	var out []bfs.Step[state]
	return bfs.Run(start, func(s state) []bfs.Step[state] {
		out = out[:0]
		for _, a := range m.actions {
			if *n = s; a.do(n) && *n != s {
				out = append(out, bfs.Step[state]{Label: a.label, State: *n})
			}
		}
		return out
	}, func(s state) string { return check(m, s) }, stateLimit)
}
