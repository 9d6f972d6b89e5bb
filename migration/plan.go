package migration

import (
	"fmt"
	"slices"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Timeouts and thresholds of a move.
const (
	// defaultPauseLimit is the default limit on the write pause. Waiting requests time out after
	// ten seconds.
	defaultPauseLimit = 5 * time.Second
	// closingTimeout is how long the directory may be closed to writes before the move is aborted.
	closingTimeout = 30 * time.Second
	// maxPassTime and maxBacklog are the hard limits for starting cutover. The last copy pass must
	// take at most maxPassTime, and neither the uncopied changes nor the workers' unprocessed
	// events may exceed maxBacklog.
	maxPassTime = 2 * time.Second
	maxBacklog  = 5000
	// targetPassTime and targetBacklog are the initial, stricter thresholds: the write pause lasts
	// about as long as one pass. Both double every passesPerDoubling passes, up to the hard limits.
	targetPassTime    = 250 * time.Millisecond
	targetBacklog     = 500
	passesPerDoubling = 4
	// maxFileBacklog limits the file content that is left to copy when the directory is closed.
	// maxProgressAge is how long a report of that backlog is valid, because uploads can add gigabytes
	// while a move is paused or waits for the operator.
	maxFileBacklog = 32 << 20
	maxProgressAge = 4 * time.Second
	// minLendAge is the minimum time between the "lend" step and cutover. It exceeds the maximum
	// age of a cached workspace row, so every process of the source cell knows about the move by
	// then.
	minLendAge = 3 * time.Second
	// pausedPollInterval is how often the source cell of a paused move is polled.
	pausedPollInterval = time.Minute
	// precopyPollInterval is how often the copy command of a pre-copying move is resent, in case
	// the copying process has exited.
	precopyPollInterval = 10 * time.Second
	// compareRetryInterval is the delay before the cells are compared again after a mismatch.
	compareRetryInterval = time.Hour
)

// Known is the latest state that the cells reported to the current leader.
type Known struct { //nolint:recvcheck // it is passed by value, and only the methods that change it take a pointer
	Lent   time.Time // when the source cell granted the target read access; zero if it has not
	Closed time.Time // when the source cell's directory was closed to writes
	Heard  time.Time // when the source cell last reported its state; zero after a failed request
	Kept   time.Time // when the target cell last reported progress while pre-copying
	Passed time.Time // when the target cell last reported a new pass
	Old    cellapi.MoveState
	New    cellapi.MoveState
	Copy   cellapi.CopyProgress // the target cell's progress
	Same   cellapi.CopyCompared // result of comparing the target's messages with the source's
	Never  string               // a permanent error returned by a cell, if any

	Assignment cellapi.Assignment // from the Raft state; zero if the workspace has none
	Supported  bool               // the target cell is known to support assignments
	Pass       StandbyPass
	SwapEnded  bool // the standby has responded to "drop", which leaves its state unchanged

	cutoverWanted bool // the target cell has reported its progress since the precopy, if any, ended
	earlierPasses int  // the passes that it had completed by then
}

// Waits is like the function Waits, but the passes of a precopy do not relax the thresholds.
func (k Known) Waits(m Move) string {
	k.Copy.Passes -= k.earlierPasses
	return Waits(m, k.Copy)
}

// Action is a command to send to a cell or, if Phase is set, an entry to append to the Raft log.
type Action struct {
	Cell  string
	Order cellapi.MoveOrder
	Phase Phase
	Why   string
	// Request, if set, is sent to Cell instead of Order. It occurs only if Known.Assignment is set.
	Request Request
}

// Plan returns the actions to execute now, concurrently. If there are none, again is the time to
// call Plan next, or zero for never. Plan is pure, so a new leader can continue where the previous
// one stopped.
func Plan(m Move, k Known, now time.Time) (do []Action, again time.Time) {
	p := planner{m: m, k: k, now: now}
	switch m.Phase {
	case Copying:
		return p.copying()
	case Switching:
		return p.switching(), time.Time{}
	case Committed: // the source cell stays fenced until it learns of the commit, however late
		if p.superseded() {
			return nil, now.Add(minBackoff)
		}
		return p.advanceAfter(Moved, p.open(), p.inState(k.New, "open"), p.moved(), k.New.State == "open" || p.sourceNotified()), time.Time{}
	case Aborted:
		stays := p.inState(k.Old, "open") || k.Old.Move > topology.Move(m.Number) || k.Old.State == "deleted"
		return p.advanceAfter(Stayed, p.order(m.From, "reopen", m.Epoch, m.From), stays,
			p.order(m.To, "drop", m.Epoch, m.From), p.targetReleased()), time.Time{}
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
		Swap: p.m.Swap,
	}}
}

// copy returns a command that makes the target cell continue copying and respond when it reaches
// level.
func (p planner) copy(level cellapi.CopyLevel) Action {
	a := p.order(p.m.To, "copy", p.m.Epoch, p.m.From)
	a.Order.Await = level
	if p.m.Phase == Copying && !p.closing() {
		a.Order.Rate = p.m.Rate
	}
	return a
}

func (p planner) lend() Action { return p.order(p.m.From, "lend", p.m.Epoch, p.m.To) }

// closing reports whether the source cell's directory is closed to writes.
func (p planner) closing() bool { return p.inState(p.k.Old, "closing", "fenced") }

// paused plans a paused move: the target cell suspends copying, and the source cell is polled
// periodically. The source may have executed a "closing" command whose response was lost, and its
// directory must not stay closed for the whole pause.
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

// inState reports whether this move has put a cell's workspace row in one of the given states.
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
		return p.abort("the final copy of the directory did not finish within " + closingTimeout.String()), time.Time{}
	case k.Assignment.Version != 0 && !k.Supported: // an older cell would open without waiting for the standby
		return []Action{{Cell: p.m.To, Request: RequestSupport}}, time.Time{}
	case k.Copy.Level < cellapi.CopyOnce:
		return []Action{p.copy(cellapi.CopyOnce)}, time.Time{}
	case !closing && p.m.AheadUntil != 0:
		return p.precopy()
	case !closing && (k.Waits(p.m) != "" || k.Copy.FileBytes > 0 && p.now.Sub(k.Passed) > maxProgressAge):
		a := p.copy(cellapi.CopyClosed) // not reachable while the directory is open; the cell responds after the next pass
		a.Order.Passes = k.Copy.Passes + 1
		return []Action{a}, time.Time{}
	case !closing && p.now.Sub(k.Lent) < minLendAge:
		return nil, k.Lent.Add(minLendAge)
	case !closing || k.Old.Pending:
		return []Action{p.order(p.m.From, "closing", p.m.Epoch, p.m.From)}, time.Time{}
	default:
		return []Action{p.closed()}, time.Time{}
	}
}

// closed returns the next action once the source cell's directory is final.
func (p planner) closed() Action {
	switch {
	case p.k.Copy.Level < cellapi.CopyClosed:
		return p.copy(cellapi.CopyClosed)
	case p.needsPass():
		return Action{Cell: string(p.k.Assignment.Standby.Cell), Request: RequestPass}
	default:
		return Action{Phase: Switching}
	}
}

// precopy keeps the target cell's copy up to date until the operator's deadline.
func (p planner) precopy() (do []Action, again time.Time) {
	deadline, nextPoll := time.UnixMicro(p.m.AheadUntil), p.k.Kept.Add(precopyPollInterval)
	switch {
	case !p.now.Before(deadline):
		return p.abort("cutover was not requested before the deadline"), time.Time{}
	case !p.now.Before(nextPoll):
		return []Action{p.copy(cellapi.CopyOnce)}, time.Time{}
	case nextPoll.Before(deadline):
		return nil, nextPoll
	default:
		return nil, deadline
	}
}

// Waits returns the reason why a move is not cutting over yet, or "" if there is none. During the
// first pass it reports only files, which the count of changes does not cover.
func Waits(m Move, c cellapi.CopyProgress) string {
	limit := min(maxPassTime, m.pauseLimit())
	took := time.Duration(c.PassUS) * time.Microsecond
	doublings := min(c.Passes/passesPerDoubling, 8)
	wantTime, wantBacklog := min(targetPassTime<<doublings, limit), min(int64(targetBacklog)<<doublings, maxBacklog)
	switch {
	case m.Phase == Copying && c.FileBytesBehind > maxFileBacklog:
		return fmt.Sprintf("%d of %d MB of files remain to be copied", c.FileBytesBehind/1e6, c.FileBytes/1e6)
	case m.Phase != Copying || c.Level < cellapi.CopyOnce:
		return ""
	case m.AheadUntil != 0:
		return fmt.Sprintf("ready for cutover: run parley migration switch %d", m.Number)
	case c.FileBytesInPass > maxFileBacklog<<min(doublings, 3): // the target has not seen what was uploaded during that pass
		return fmt.Sprintf("the last copy pass had %d MB of files; waiting for a smaller one", c.FileBytesInPass/1e6)
	case took > limit:
		return fmt.Sprintf("the last copy pass took %s, but the write pause is limited to %s", took.Round(time.Millisecond), limit)
	case c.Behind > maxBacklog:
		return fmt.Sprintf("%d changes remain to be copied", c.Behind)
	case c.Waiting > maxBacklog:
		return fmt.Sprintf("%d events remain to be indexed for search in cell %s", c.Waiting, m.To)
	case took > wantTime:
		return fmt.Sprintf("the last copy pass took %s; waiting until the expected write pause is at most %s", took.Round(time.Millisecond), wantTime)
	case max(c.Behind, c.Waiting) > wantBacklog:
		return fmt.Sprintf("cell %s has a backlog of %d changes and events; waiting until it is at most %d", m.To, max(c.Behind, c.Waiting), wantBacklog)
	default:
		return ""
	}
}

// abortReason returns the reason why the move cannot succeed, or "" if there is none.
func (p planner) abortReason() string {
	switch {
	case p.k.Never != "":
		return p.k.Never
	case p.k.Copy.Hopeless:
		return p.k.Copy.Trouble
	case p.k.New.State != "" && !p.inState(p.k.New, "copy"):
		return "cell " + p.m.To + " cannot accept a copy: the workspace is in state " + p.k.New.State + " there"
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
		return p.abort("the final changes did not reach the target cell within " + p.m.pauseLimit().String())
	case !p.inState(p.k.Old, "fenced"):
		return []Action{p.order(p.m.From, "fence", p.m.Epoch, p.m.From)}
	case p.k.Copy.Level < cellapi.CopyWhole:
		return []Action{p.copy(cellapi.CopyWhole)}
	default:
		return []Action{{Phase: Committed}}
	}
}

// advanceAfter returns whichever of two commands are not done yet. Once both are done it returns
// the transition to the next phase.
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

// targetReleased reports whether the target cell has learned of the abort or of a later move.
func (p planner) targetReleased() bool {
	return p.inState(p.k.New, "moved") || p.k.New.Move > topology.Move(p.m.Number) || p.k.SwapEnded
}

// moved returns the command that tells the source cell that it no longer owns the workspace.
func (p planner) moved() Action { return p.order(p.m.From, "moved", p.m.Epoch+1, p.m.To) }

// sourceNotified reports whether the source cell has learned of the commit or of a later move.
func (p planner) sourceNotified() bool {
	return p.inState(p.k.Old, "moved") || p.k.Old.Move > topology.Move(p.m.Number)
}

// retain plans the Moved phase: the source cell retains its copy for Keep, then the cells are
// compared and the copy is dropped.
func (p planner) retain() (do []Action, again time.Time) {
	due := time.UnixMicro(p.m.Ended).Add(Keep)
	switch {
	case p.m.Swap: // the source cell's copy is the standby, and the assignment tells it so
		return []Action{{Phase: Finished}}, time.Time{}
	case !p.sourceNotified():
		return []Action{p.moved()}, time.Time{}
	case !p.m.Drop && p.now.Before(due):
		return nil, due
	case p.k.Old.Move == topology.Move(p.m.Number) && p.k.Old.Generation != 0 && !p.k.Same.Done && p.k.Never == "":
		return []Action{p.order(p.m.To, cellapi.StepCompare, p.m.Epoch+1, p.m.To)}, time.Time{}
	case p.k.Same.Differs != "": // an operator must investigate the mismatch
		return nil, p.now.Add(compareRetryInterval)
	case p.k.Old.Move == topology.Move(p.m.Number) && p.k.Old.Generation != 0:
		return []Action{p.order(p.m.From, "drop", p.m.Epoch+1, p.m.To)}, time.Time{}
	default:
		return []Action{{Phase: Finished}}, time.Time{}
	}
}
