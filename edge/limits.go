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
	// Valid and invalid session credentials look the same until a cell has checked them. Lookups
	// from addresses over the failure limit therefore wait in a queue per workspace, which holds
	// suspectLookupsPerS × suspectLookupWait = 1,000 requests.
	suspectLookupsPerS, suspectLookupWait = 200, 5 * time.Second
	// Clients can cause each kind of warning at most every ten seconds, after a short burst.
	warningsPerS, warningsBurst = 0.1, 3
	requestsPerS, requestsBurst = 200, 2000
	ticketsPerS, ticketsBurst   = 5, 100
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
	_, err := l.reserve(key, now, 0)
	return err
}

// reserve takes one token for key that is available within maxWait, and returns the time until
// then. Callers are served in order. If there is no such token, it returns an Exhausted error.
func (l *rateLimiter[K]) reserve(key K, now time.Time, maxWait time.Duration) (time.Duration, error) {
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
	switch ok, wait := b.allow(now); {
	case ok:
		return 0, nil
	case wait < maxWait:
		b.tokens-- // a negative balance counts the callers that are waiting
		return wait, nil
	default:
		return 0, &problem.Error{Kind: problem.Exhausted, Msg: "too many requests; try again later", RetryAfter: max(wait, time.Second)}
	}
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

// warning is a kind of log line that is rate limited.
type warning int

const (
	authFailureWarning warning = iota
	proxyHeaderWarning
)

// inRanges reports whether one of the ranges contains ip.
func inRanges(ranges []netip.Prefix, ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// clientIP returns the client's address. It starts from the connection's peer, which a PROXY
// protocol header may have named, and follows X-Forwarded-For through trusted proxies.
func (e *Edge) clientIP(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		ip, err := netip.ParseAddr(host)
		if err != nil || !inRanges(e.cfg.Proxies, ip) {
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
	client, now := e.clientIP(r), time.Now()
	limited := e.authLimiter.consume(client, now)
	if limited == nil {
		e.log.Debug("authentication failed", "client", client, "err", err)
		return err
	}
	if e.warnLimiter.consume(authFailureWarning, now) == nil {
		e.log.Warn("too many authentication failures from one address; if it is a load balancer, set trusted_proxies or proxy_protocol_from", "client", client)
	}
	return limited
}

// admitLookup waits until the edge may ask a workspace's cell to check a credential that it has not
// seen before. It returns at once unless the client's address is over the failure limit. Such a
// client is delayed rather than refused, because it may share its address with the one that failed.
func (e *Edge) admitLookup(r *http.Request, ws topology.WorkspaceID) error {
	now := time.Now()
	if e.authLimiter.check(e.clientIP(r), now) == nil {
		return nil
	}
	if _, known := e.routes.Route(ws); !known {
		ws = "" // invented IDs share one queue
	}
	wait, err := e.lookupLimiter.reserve(ws, now, suspectLookupWait)
	if err != nil || wait == 0 {
		return err
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-r.Context().Done():
		return r.Context().Err()
	}
}

// bucket is a token bucket. It is not safe for concurrent use.
type bucket struct {
	perS, burst float64
	tokens      float64
	at          time.Time
	refused     int // consecutive rejections
}

// allow consumes a token if one is available. Otherwise it returns the time until the next one.
func (b *bucket) allow(now time.Time) (ok bool, wait time.Duration) {
	b.tokens = min(b.burst, b.tokens+now.Sub(b.at).Seconds()*b.perS)
	b.at = now
	if b.tokens < 1 {
		b.refused++
		return false, time.Duration((1 - b.tokens) / b.perS * float64(time.Second))
	}
	b.tokens--
	b.refused = 0
	return true, 0
}
