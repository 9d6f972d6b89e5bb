package edge

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// formerOriginTTL is how long the pages of an edge that is no longer registered can fail over to this one. Its name
// may pass to someone else later.
const formerOriginTTL = 24 * time.Hour

// edgeOrigins remembers the origins of the cluster's edges.
type edgeOrigins struct {
	mu   sync.RWMutex
	left map[string]time.Time // when each origin's last edge was deregistered; zero while one is registered
}

// update records the origins of the registered edges.
func (o *edgeOrigins) update(registered []string, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.left == nil {
		o.left = map[string]time.Time{}
	}
	for origin, at := range o.left {
		if at.IsZero() {
			o.left[origin] = now
		} else if now.Sub(at) > formerOriginTTL {
			delete(o.left, origin)
		}
	}
	for _, origin := range registered {
		o.left[origin] = time.Time{}
	}
}

func (o *edgeOrigins) has(origin string, now time.Time) bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	at, known := o.left[origin]
	return known && (at.IsZero() || now.Sub(at) <= formerOriginTTL)
}

// registeredOrigins returns the HTTP origins of the registered edges.
func (e *Edge) registeredOrigins() (out []string) {
	for _, x := range e.routes.Edges() {
		for _, raw := range []string{x.URL, x.MachineURL} {
			if u, err := url.Parse(raw); err == nil && u.Host != "" {
				out = append(out, u.Scheme+"://"+u.Host)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// origins returns the HTTP and WebSocket origins to which the web app is allowed to connect.
func (e *Edge) origins() (out []string) {
	for _, origin := range e.registeredOrigins() {
		out = append(out, origin, strings.Replace(origin, "http", "ws", 1))
	}
	return out
}

// originAllowed reports whether browser pages from origin may use this edge.
func (e *Edge) originAllowed(origin string, r *http.Request) bool {
	if slices.Contains(e.cfg.Origins, origin) || slices.Contains(e.cfg.Origins, "*") {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && strings.EqualFold(u.Host, r.Host) || e.edgeOrigins.has(origin, time.Now())
}
