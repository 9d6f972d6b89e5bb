package controlplane

import (
	"context"
	"net/http"

	"parley/controlplane/state"
	"parley/internal/problem"
)

// pathKnows is the endpoint that reports to peers whether this node supports an entry type.
const pathKnows = "/knows/"

func (a *api) handleEntrySupport(w http.ResponseWriter, r *http.Request) {
	if !state.Knows(state.Type(r.PathValue("type"))) {
		http.NotFound(w, r) // same response as from a build without this endpoint
		return
	}
	w.WriteHeader(http.StatusOK)
}

// checkEntrySupport returns an error if any node reports that it does not support entry type t.
// Such a node would stop at the entry, which could cost the quorum during a rolling upgrade.
// Unreachable nodes are ignored if a majority supports t: one that returns with an old build stops
// with an error and does not affect the others.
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
		go func() { // finishes within probeTimeout and is awaited below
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
		return problem.New(problem.Precond, "node %s runs an older build that does not support this change and would stop; upgrade it first", old)
	case yes <= len(a.n.cfg.Peers)/2:
		return problem.New(problem.Unavailable, "too few nodes confirmed that they support this change; try again")
	default:
		return nil
	}
}
