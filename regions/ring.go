package regions

import (
	"math/bits"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"parley/internal/topology"
)

// Ring assigns users to a cell's gateways by rendezvous hashing, so that adding or removing a
// gateway moves only that gateway's users. It avoids gateways that recently failed to respond. It
// is safe for concurrent use.
//
// Ring is for external programs that run their own Registry. Parley's edges rank gateways
// themselves, using the state of their links.
type Ring struct {
	now func() time.Time

	mu       sync.RWMutex
	suspects map[topology.GatewayID]time.Time
}

// maxSuspects limits the number of suspected gateways. Expired entries are evicted at the limit.
const maxSuspects = 1024

// NewRing returns an empty Ring. If now is nil, it uses time.Now.
func NewRing(now func() time.Time) *Ring {
	if now == nil {
		now = time.Now
	}
	return &Ring{now: now, suspects: map[topology.GatewayID]time.Time{}}
}

// Suspect marks a gateway as unresponsive until the given time, even if it is still registered.
func (r *Ring) Suspect(id topology.GatewayID, until time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.suspects) >= maxSuspects {
		now := r.now()
		for k, t := range r.suspects {
			if !now.Before(t) {
				delete(r.suspects, k)
			}
		}
		if len(r.suspects) >= maxSuspects {
			return // safe to skip, because suspicion is only an optimization
		}
	}
	r.suspects[id] = until
}

// Trust clears the suspicion of a gateway that has responded.
func (r *Ring) Trust(id topology.GatewayID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.suspects, id)
}

// Pick returns the user's highest-weighted gateway that is neither draining nor suspected. It falls
// back to suspected gateways and then to draining ones. It returns false only if gs is empty.
func (r *Ring) Pick(user topology.UserID, gs []Gateway) (Gateway, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	now := time.Time{}
	if len(r.suspects) > 0 {
		now = r.now()
	}
	u := xxhash.Sum64String(string(user))
	best, bestClass, bestWeight := -1, 0, uint64(0)
	for i := range gs {
		class := 2
		if gs[i].Draining {
			class = 0
		} else if until, ok := r.suspects[gs[i].ID]; ok && now.Before(until) {
			class = 1
		}
		w := weight(u, gs[i].ID)
		switch {
		case best < 0, class > bestClass, class == bestClass && w > bestWeight,
			class == bestClass && w == bestWeight && gs[i].ID < gs[best].ID:
			best, bestClass, bestWeight = i, class, w
		}
	}
	if best < 0 {
		return Gateway{}, false
	}
	return gs[best], true
}

// weight mixes a user's hash with a gateway's (the finalizer of splitmix64).
func weight(user uint64, id topology.GatewayID) uint64 {
	x := user ^ bits.RotateLeft64(xxhash.Sum64String(string(id)), 31)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
