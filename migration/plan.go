package migration

import (
	"fmt"
	"slices"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Bounds of a move.
const (
	// defaultPauseLimit is how long the old cell may answer nobody. Who waits gives up at ten seconds.
	defaultPauseLimit = 5 * time.Second
	// closingTimeout is how long a directory may take nothing new, before the move is given up.
	closingTimeout = 30 * time.Second
	// maxPassTime and behindMax say when little enough is left for the switch: a pass over
	// everything is as quick, finds as few changes, and workers have as few events to handle.
	maxPassTime = 2 * time.Second
	maxBacklog  = 5000
	// targetPassTime and behindGood are what a move waits for at first: people wait about as long as a pass
	// takes. Both double with every passesPatient passes, up to the above.
	targetPassTime    = 250 * time.Millisecond
	targetBacklog     = 500
	passesPerDoubling = 4
	// minLendAge is how long before the switch every process of the old cell has to know that the
	// workspace may leave: longer than any answer from memory may be old.
	minLendAge = 3 * time.Second
	// pausedPollInterval is how often the old cell of a paused move is asked how it stands.
	pausedPollInterval = time.Minute
	// precopyPollInterval is how often the new cell of a move that copies ahead is told to go on: the process that copies may have gone.
	precopyPollInterval = 10 * time.Second
	// compareRetryInterval is when two cells are compared again that differed.
	compareRetryInterval = time.Hour
)

// Known is what the cells have said last, to whom leads now.
type Known struct {
	Lent   time.Time // when the old cell said that it lets the new one read; zero = not yet
	Closed time.Time // when its directory was closed
	Heard  time.Time // when it last said how it stands, and nothing was left unanswered since
	Kept   time.Time // when the new one last said how its copy is, if it copies ahead
	Old    cellapi.MoveState
	New    cellapi.MoveState
	Copy   cellapi.CopyProgress // of the new cell
	Same   cellapi.CopyCompared // what it has with what the old one keeps
	Never  string               // why a cell will not do what it was told, however often it is
}

// Action is one thing to do: an order to a cell, or, with a Phase, an entry in the log.
type Action struct {
	Cell  string
	Order cellapi.MoveOrder
	Phase Phase
	Why   string
}

// Plan says what to do now; with several orders, side by side. Without any, nothing is to be
// done before a time, or ever if that is zero. It is pure: who leads next goes on with the same.
func Plan(m Move, k Known, now time.Time) (do []Action, again time.Time) {
	p := planner{m: m, k: k, now: now}
	switch m.Phase {
	case Copying:
		return p.copying()
	case Switching:
		return p.switching(), time.Time{}
	case Committed: // the old cell answers nobody until it hears of it, however late
		return p.advanceAfter(Moved, p.order(m.To, "open", m.Epoch+1, m.To), p.inState(k.New, "open"), p.moved(), k.New.State == "open" || p.sourceNotified()), time.Time{}
	case Aborted:
		stays := p.inState(k.Old, "open") || k.Old.Move > topology.Move(m.Number) || k.Old.State == "deleted"
		return p.advanceAfter(Stayed, p.order(m.From, "reopen", m.Epoch, m.From), stays,
			p.order(m.To, "drop", m.Epoch, m.From), p.inState(k.New, "moved") || k.New.Move > topology.Move(m.Number)), time.Time{}
	case Moved:
		return p.retain()
	default:
		return nil, time.Time{}
	}
}

type planner struct {
	m   Move
	k   Known
	now time.Time
}

func (p planner) order(cell, step string, epoch uint64, owner string) Action {
	return Action{Cell: cell, Order: cellapi.MoveOrder{
		Move: topology.Move(p.m.Number), Step: step, Epoch: topology.Epoch(epoch), Owner: topology.CellID(owner), Slug: p.m.Slug, Name: p.m.Name,
	}}
}

// copy asks the new cell to go on, and to answer when it is that far.
func (p planner) copy(level cellapi.CopyLevel) Action {
	a := p.order(p.m.To, "copy", p.m.Epoch, p.m.From)
	a.Order.Await = level
	if p.m.Phase == Copying && !p.closing() {
		a.Order.Rate = p.m.Rate
	}
	return a
}

func (p planner) lend() Action { return p.order(p.m.From, "lend", p.m.Epoch, p.m.To) }

// closing reports whether the old cell's directory takes nothing new.
func (p planner) closing() bool { return p.inState(p.k.Old, "closing", "fenced") }

// paused has the new cell stop copying for now. The old one is asked now and then how it stands:
// an order to close its directory may have arrived without an answer, and that must not stay
// closed for as long as an operator pauses.
func (p planner) paused() (do []Action, again time.Time) {
	if p.now.Sub(p.k.Heard) >= pausedPollInterval {
		return []Action{p.lend()}, time.Time{}
	}
	if p.k.Copy.Rate == cellapi.RateNone {
		return nil, p.k.Heard.Add(pausedPollInterval)
	}
	a := p.copy(cellapi.CopyUnder)
	a.Order.Rate = cellapi.RateNone
	return []Action{a}, time.Time{}
}

// inState reports whether a cell's row is in one of some states by this move.
func (p planner) inState(s cellapi.MoveState, states ...string) bool {
	return s.Move == topology.Move(p.m.Number) && slices.Contains(states, s.State)
}

func (p planner) abort(why string) []Action { return []Action{{Phase: Aborted, Why: why}} }

func (p planner) copying() (do []Action, again time.Time) {
	k := p.k
	closing, due := p.closing(), time.UnixMicro(p.m.NotBefore)
	if why := p.abortReason(); why != "" {
		return p.abort(why), time.Time{}
	}
	switch {
	case p.now.Before(due):
		return nil, due
	case p.m.Paused && !closing:
		return p.paused()
	case k.Lent.IsZero():
		return []Action{p.lend()}, time.Time{}
	case closing && p.now.Sub(k.Closed) > closingTimeout:
		return p.abort("the directory could not be copied to its end in " + closingTimeout.String()), time.Time{}
	case k.Copy.Level < cellapi.CopyOnce:
		return []Action{p.copy(cellapi.CopyOnce)}, time.Time{}
	case !closing && p.m.AheadUntil != 0:
		return p.precopy()
	case !closing && Waits(p.m, k.Copy) != "":
		a := p.copy(cellapi.CopyClosed) // it won't be before the directory is closed, and says how the next pass went
		a.Order.Passes = k.Copy.Passes + 1
		return []Action{a}, time.Time{}
	case !closing && p.now.Sub(k.Lent) < minLendAge:
		return nil, k.Lent.Add(minLendAge)
	case !closing || k.Old.Pending:
		return []Action{p.order(p.m.From, "closing", p.m.Epoch, p.m.From)}, time.Time{}
	case k.Copy.Level < cellapi.CopyClosed:
		return []Action{p.copy(cellapi.CopyClosed)}, time.Time{}
	default:
		return []Action{{Phase: Switching}}, time.Time{}
	}
}

// precopy has the new cell keep its copy up to date, for as long as the operator said.
func (p planner) precopy() (do []Action, again time.Time) {
	deadline, nextPoll := time.UnixMicro(p.m.AheadUntil), p.k.Kept.Add(precopyPollInterval)
	switch {
	case !p.now.Before(deadline):
		return p.abort("nobody had it change cells before its time was over"), time.Time{}
	case !p.now.Before(nextPoll):
		return []Action{p.copy(cellapi.CopyOnce)}, time.Time{}
	case nextPoll.Before(deadline):
		return nil, nextPoll
	default:
		return nil, deadline
	}
}

// Waits says why a move that has copied everything once does not switch yet, or "".
func Waits(m Move, c cellapi.CopyProgress) string {
	limit := min(maxPassTime, m.pauseLimit())
	took := time.Duration(c.PassUS) * time.Microsecond
	doublings := min(c.Passes/passesPerDoubling, 8)
	wantTime, wantBacklog := min(targetPassTime<<doublings, limit), min(int64(targetBacklog)<<doublings, maxBacklog)
	switch {
	case m.Phase != Copying || c.Level < cellapi.CopyOnce:
		return ""
	case m.AheadUntil != 0:
		return fmt.Sprintf("it is ready to change cells: parley migration switch %d", m.Number)
	case took > limit:
		return fmt.Sprintf("the last pass took %s, and people may wait for %s at most", took.Round(time.Millisecond), limit)
	case c.Behind > maxBacklog:
		return fmt.Sprintf("%d changes are still to be copied", c.Behind)
	case c.Waiting > maxBacklog:
		return fmt.Sprintf("%d events have still to be indexed for search in cell %s", c.Waiting, m.To)
	case took > wantTime:
		return fmt.Sprintf("the last pass took %s: it waits for a moment in which people would wait for %s at most", took.Round(time.Millisecond), wantTime)
	case max(c.Behind, c.Waiting) > wantBacklog:
		return fmt.Sprintf("cell %s has still to take in %d changes and events: it waits until those are %d at most", m.To, max(c.Behind, c.Waiting), wantBacklog)
	default:
		return ""
	}
}

// abortReason says why the move can't be done, or "".
func (p planner) abortReason() string {
	switch {
	case p.k.Never != "":
		return p.k.Never
	case p.k.Copy.Hopeless:
		return p.k.Copy.Trouble
	case p.k.New.State != "" && !p.inState(p.k.New, "copy"):
		return "cell " + p.m.To + " can't take a copy: the workspace is " + p.k.New.State + " there"
	default:
		return ""
	}
}

func (p planner) switching() []Action {
	if why := p.abortReason(); why != "" {
		return p.abort(why)
	}
	switch {
	case p.now.Sub(time.UnixMicro(p.m.Switched)) > p.m.pauseLimit():
		return p.abort("the last changes did not reach the new cell in " + p.m.pauseLimit().String())
	case !p.inState(p.k.Old, "fenced"):
		return []Action{p.order(p.m.From, "fence", p.m.Epoch, p.m.From)}
	case p.k.Copy.Level < cellapi.CopyWhole:
		return []Action{p.copy(cellapi.CopyWhole)}
	default:
		return []Action{{Phase: Committed}}
	}
}

// advanceAfter gives two orders, side by side, until both are done, and then notes the phase.
func (p planner) advanceAfter(next Phase, first Action, firstDone bool, second Action, secondDone bool) (do []Action) {
	if !firstDone {
		do = append(do, first)
	}
	if !secondDone {
		do = append(do, second)
	}
	if len(do) == 0 {
		do = []Action{{Phase: next}}
	}
	return do
}

// moved tells the old cell that it has lost the workspace.
func (p planner) moved() Action { return p.order(p.m.From, "moved", p.m.Epoch+1, p.m.To) }

// sourceNotified reports whether it knows, or has got the workspace back since.
func (p planner) sourceNotified() bool {
	return p.inState(p.k.Old, "moved") || p.k.Old.Move > topology.Move(p.m.Number)
}

// retain has the old cell keep its copy for a while.
func (p planner) retain() (do []Action, again time.Time) {
	due := time.UnixMicro(p.m.Ended).Add(Keep)
	switch {
	case !p.sourceNotified():
		return []Action{p.moved()}, time.Time{}
	case !p.m.Drop && p.now.Before(due):
		return nil, due
	case p.k.Old.Move == topology.Move(p.m.Number) && p.k.Old.Generation != 0 && !p.k.Same.Done && p.k.Never == "":
		return []Action{p.order(p.m.To, cellapi.StepCompare, p.m.Epoch+1, p.m.To)}, time.Time{}
	case p.k.Same.Differs != "": // somebody has to look at it
		return nil, p.now.Add(compareRetryInterval)
	case p.k.Old.Move == topology.Move(p.m.Number) && p.k.Old.Generation != 0:
		return []Action{p.order(p.m.From, "drop", p.m.Epoch+1, p.m.To)}, time.Time{}
	default:
		return []Action{{Phase: Finished}}, time.Time{}
	}
}
