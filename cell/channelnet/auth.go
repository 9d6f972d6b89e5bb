package channelnet

import (
	"context"
	"net/http"
	"sync"
	"time"

	cellv1 "parley/internal/gen/parley/cell/v1"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
)

type identityKey struct{}

// withIdentity lets the handler know whose certificate it was.
func withIdentity(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			problem.Write(w, problem.New(problem.Unauthentic, "a certificate is needed"))
			return
		}
		id, err := pki.PeerIdentity(*r.TLS)
		if err != nil {
			problem.Write(w, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), identityKey{}, id)))
	})
}

func roleOf(ctx context.Context) (pki.Role, error) {
	id, ok := ctx.Value(identityKey{}).(pki.Identity)
	if !ok {
		return "", problem.New(problem.Unauthentic, "a certificate is needed")
	}
	return id.Role, nil
}

// authorize says what a role may ask (N4): who has no gateways has no users to ask
// for, and speaks of ownership only.
func authorize(r pki.Role, c *cellv1.Call) error {
	switch c.GetAsk().(type) {
	case *cellv1.Call_Ping, *cellv1.Call_Wake, *cellv1.Call_Free:
		return nil
	default:
		if r == pki.RoleGateway {
			return nil
		}
		return problem.New(problem.Denied, "a process with the role %s may not ask for messages; its certificate needs the role %s", r, pki.RoleGateway)
	}
}

const (
	workspaceCacheTTL   = 2 * time.Second
	maxCachedWorkspaces = 1 << 16
	// workspaceLookupTimeout bounds the question: the directory's outages must not become those
	// of reading.
	workspaceLookupTimeout = 250 * time.Millisecond
)

// workspaceCache remembers for a while which workspaces the cell has.
type workspaceCache struct {
	known func(context.Context, topology.Place) (bool, error)

	mu        sync.Mutex
	checkedAt map[topology.Place]time.Time // let through then
}

func newWorkspaceCache(known func(context.Context, topology.Place) (bool, error)) *workspaceCache {
	return &workspaceCache{known: known, checkedAt: map[topology.Place]time.Time{}}
}

// check refuses with kind Moved what is of no workspace of this cell at its present
// generation.
func (p *workspaceCache) check(ctx context.Context, place topology.Place) error {
	p.mu.Lock()
	at, ok := p.checkedAt[place]
	p.mu.Unlock()
	if ok && time.Since(at) < workspaceCacheTTL {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, workspaceLookupTimeout)
	defer cancel()
	if known, err := p.known(ctx, place); err == nil && !known {
		return problem.New(problem.Moved, "the workspace is not open in this cell")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.checkedAt) >= maxCachedWorkspaces {
		clear(p.checkedAt)
	}
	p.checkedAt[place] = time.Now()
	return nil
}
