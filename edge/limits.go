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

// Rate limits per user and per IP address. Only authentication failures are limited by address,
// because an office of 5,000 users may share one.
const (
	authFailuresPerS, authFailuresBurst = 20, 5000
	requestsPerS, requestsBurst         = 200, 2000
	ticketsPerS, ticketsBurst           = 5, 100
	// socketsPerUser is far more than one user's tabs, phones and scripts need.
	socketsPerUser = 1000
	// bucketsMax limits the keys tracked by a rate limiter. The least recently used are evicted
	// first.
	bucketsMax = 100_000
)

// rateLimiter holds a token bucket per key, such as a user or an IP address.
type rateLimiter[K comparable] struct {
	perS, burst float64

	mu         sync.Mutex
	young, old map[K]*bucket
}

func newRateLimiter[K comparable](perS, burst float64) *rateLimiter[K] {
	return &rateLimiter[K]{perS: perS, burst: burst, young: map[K]*bucket{}, old: map[K]*bucket{}}
}

// consume takes one token for key, or returns an Exhausted error with a retry delay.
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

// check returns an Exhausted error if key has no tokens left. It does not consume a token.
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

// userKey identifies a user across workspaces. It shares its strings with the token claims.
type userKey struct {
	workspace topology.WorkspaceID
	user      topology.UserID
}

// clientIP returns the client's address, following X-Forwarded-For through trusted proxies.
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

// limitAuthFailure counts an authentication failure against the client's address. It returns a rate
// limit error instead of err once the limit is exceeded.
func (e *Edge) limitAuthFailure(r *http.Request, err error) error {
	if !problem.Is(err, problem.Unauthentic) {
		return err
	}
	if limited := e.authLimiter.consume(e.clientIP(r), time.Now()); limited != nil {
		return limited
	}
	return err
}
