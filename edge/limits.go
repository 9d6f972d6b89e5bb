package edge

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// What one person, or one address, may take of an edge. An office of 5,000 people behind one address
// is no attack: only wrong tokens count by address.
const (
	authFailuresPerS, authFailuresBurst = 20, 5000
	requestsPerS, requestsBurst         = 200, 2000
	ticketsPerS, ticketsBurst           = 5, 100
	// socketsPerUser is far above the tabs, phones and scripts of anybody.
	socketsPerUser = 1000
	// bucketsMax bounds who is remembered; who has not come for long is forgotten first.
	bucketsMax = 100_000
)

// rateLimiter are token buckets by who takes: a person or an address.
type rateLimiter[K comparable] struct {
	perS, burst float64

	mu         sync.Mutex
	young, old map[K]*bucket
}

func newRateLimiter[K comparable](perS, burst float64) *rateLimiter[K] {
	return &rateLimiter[K]{perS: perS, burst: burst, young: map[K]*bucket{}, old: map[K]*bucket{}}
}

// consume counts one, or says when the next is allowed.
func (l *rateLimiter[K]) consume(key K, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, ok := l.young[key]
	if !ok {
		if b, ok = l.old[key]; !ok {
			b = &bucket{perS: l.perS, burst: l.burst, tokens: l.burst, at: now}
		}
		if len(l.young) >= bucketsMax/2 {
			l.young, l.old = map[K]*bucket{}, l.young
		}
		l.young[key] = b
	}
	if ok, wait := b.allow(now); !ok {
		return &problem.Error{Kind: problem.Exhausted, Msg: "too many requests; try again later", RetryAfter: max(wait, time.Second)}
	}
	return nil
}

// check says when the next is allowed, without counting one; nil = now.
func (l *rateLimiter[K]) check(key K, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, ok := l.young[key]
	if !ok {
		b, ok = l.old[key]
	}
	if !ok || b.tokens+now.Sub(b.at).Seconds()*b.perS >= 1 {
		return nil
	}
	return &problem.Error{Kind: problem.Exhausted, Msg: "too many requests; try again later", RetryAfter: time.Second}
}

// userKey is somebody among all workspaces, in the memory that the claims have anyway.
type userKey struct {
	workspace topology.WorkspaceID
	user      topology.UserID
}

// clientIP is the address that a request comes from. Trusted proxies say for whom they ask.
func (e *Edge) clientIP(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		ip, err := netip.ParseAddr(host)
		if err != nil || !slices.ContainsFunc(e.cfg.Proxies, func(p netip.Prefix) bool { return p.Contains(ip.Unmap()) }) {
			break
		}
		if hop = strings.TrimSpace(hop); hop == "" {
			break
		}
		host = hop
	}
	return host
}

// limitAuthFailure slows down who shows one wrong token after the other.
func (e *Edge) limitAuthFailure(r *http.Request, err error) error {
	if !problem.Is(err, problem.Unauthentic) {
		return err
	}
	if limited := e.authLimiter.consume(e.clientIP(r), time.Now()); limited != nil {
		return limited
	}
	return err
}
