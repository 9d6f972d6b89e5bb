package convoy

import (
	"context"
	"slices"
	"strings"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	drainPollInterval = 200 * time.Millisecond
	// stuckTimeout is how long Await waits for a drain that is stuck. It covers a restart of a cell.
	stuckTimeout = 15 * time.Second
	// socketsTimeout is how long Await waits for the next client to leave. It covers an edge's first reminder.
	socketsTimeout = 15 * time.Second
	// leaderTimeout is how long Await waits for an unavailable control plane.
	leaderTimeout = time.Minute
)

// Await waits until a drain has emptied its target, or until its workspaces have returned if it was undone. It calls progress with
// each new state, and returns the last one. It returns a Conflict error if the drain stays stuck, or another operator
// stops or reverses it. Clients that do not leave cause no error. The drain continues in any case.
func Await(
	ctx context.Context, c controlv1connect.ControlServiceClient, started *controlv1.Drain, progress func(*controlv1.Drain),
) (*controlv1.Drain, error) {
	w := watch{last: started, returns: started.GetPhase() == operator.Returning}
	w.heard, w.unstuck, w.clientLeft = time.Now(), time.Now(), time.Now()
	for {
		if err := sleep.For(ctx, drainPollInterval); err != nil {
			return w.last, err
		}
		r, err := c.ListDrains(ctx, &controlv1.ListDrainsRequest{})
		kind := operator.KindOf(err)
		if err != nil && (kind == problem.Unavailable || kind == problem.Unknown) && time.Since(w.heard) < leaderTimeout {
			continue
		} else if err != nil {
			return w.last, err
		}
		done, err := w.observe(r.GetDrains())
		if progress(w.last); done || err != nil {
			return w.last, err
		}
	}
}

// watch follows one drain.
type watch struct {
	last    *controlv1.Drain
	returns bool
	// These hold when the leader last responded, the drain was last not stuck, and its sockets last became fewer.
	heard, unstuck, clientLeft time.Time
	fewest                     int32
}

func (w *watch) observe(all []*controlv1.Drain) (done bool, _ error) {
	name := operator.DrainName(w.last)
	i := slices.IndexFunc(all, func(d *controlv1.Drain) bool { return operator.DrainName(d) == name })
	switch {
	case i < 0 && w.returns:
		w.last.Primaries, w.last.Standbys, w.last.Blockers = 0, 0, nil
		return true, nil
	case i < 0 || w.returns != (all[i].GetPhase() == operator.Returning):
		return false, problem.New(problem.Conflict,
			"another operator has reversed the drain of %s, or removed its target; see: parley events", name)
	}
	d, now := all[i], time.Now()
	if w.last, w.heard = d, now; !d.GetStuck() {
		w.unstuck = now
	}
	if d.GetSockets() < w.fewest || w.fewest == 0 {
		w.fewest, w.clientLeft = d.GetSockets(), now
	}
	switch {
	case d.GetPhase() == operator.Drained:
		return d.GetSockets() == 0 || now.Sub(w.clientLeft) > socketsTimeout, nil
	case d.GetStoppedBy() != "":
		return false, problem.New(problem.Conflict, "%s has stopped the drain of %s; run the command again to resume", d.GetStoppedBy(), name)
	case now.Sub(w.unstuck) > stuckTimeout:
		return false, stuckError(d)
	default:
		return false, nil
	}
}

func stuckError(d *controlv1.Drain) error {
	summary, remedy := operator.DrainName(d)+" is not fully drained", "to undo it, run: "+operator.UndrainCommand(d)
	if d.GetPhase() == operator.Returning {
		summary = "not all workspaces have returned to " + operator.DrainName(d)
		remedy = "to leave them where they are, run: " + operator.UndrainCommand(d) + " --keep"
	}
	return problem.New(problem.Conflict, "%s:\n%s\nthe cluster keeps trying; %s", summary, strings.Join(d.GetBlockers(), "\n"), remedy)
}
