package controlplane

import (
	"context"
	"net/http"

	"parley/controlplane/state"
	"parley/internal/problem"
)

// pathKnows is where nodes ask each other whether they can read a type of entry.
const pathKnows = "/knows/"

func (a *api) handleEntrySupport(w http.ResponseWriter, r *http.Request) {
	if !state.Knows(state.Type(r.PathValue("type"))) {
		http.NotFound(w, r) // as a build does that lacks the question, too
		return
	}
	w.WriteHeader(http.StatusOK)
}

// checkEntrySupport refuses an entry of a newer type while a node can't read it: that node would
// stop at it, and in the middle of an upgrade most of them would. One that does not
// answer is no reason, as long as most do; if it comes back with an old build it stops,
// says so, and takes nobody with it.
func (a *api) checkEntrySupport(ctx context.Context, t state.Type) error {
	type result struct {
		status int
		err    error
	}
	results := make([]chan result, len(a.n.cfg.Peers))
	for i, p := range a.n.cfg.Peers {
		results[i] = make(chan result, 1)
		if p.ID == a.n.cfg.ID {
			results[i] <- result{status: http.StatusOK}
			continue
		}
		go func() { // ends within askMax, and is waited for below
			status, err := a.probePeer(ctx, p, pathKnows+string(t))
			results[i] <- result{status, err}
		}()
	}
	yes, old := 0, ""
	for i, p := range a.n.cfg.Peers {
		switch got := <-results[i]; {
		case got.err != nil:
		case got.status == http.StatusOK:
			yes++
		case got.status == http.StatusNotFound:
			old = p.ID
		}
	}
	switch {
	case old != "":
		return problem.New(problem.Precond, "node %s runs a build that can't read this change and would stop at it: upgrade it first", old)
	case yes <= len(a.n.cfg.Peers)/2:
		return problem.New(problem.Unavailable, "too few nodes answer whether they can read this change; try again")
	default:
		return nil
	}
}
