package edge

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"parley/internal/cache"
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
	buckets   *cache.Cache[K, *rate.Limiter]
	newBucket func() *rate.Limiter
	queueing  sync.Mutex // makes the check against maxWait atomic with the reservation
}

func newRateLimiter[K comparable](perS rate.Limit, burst int) *rateLimiter[K] {
	return &rateLimiter[K]{buckets: cache.New[K, *rate.Limiter](bucketsMax), newBucket: func() *rate.Limiter { return rate.NewLimiter(perS, burst) }}
}

// consume takes one token for key, or returns an Exhausted error with a retry delay.
func (l *rateLimiter[K]) consume(key K, now time.Time) error {
	_, err := l.reserve(key, now, 0)
	return err
}

// reserve takes one token for key that is available within maxWait, and returns the time until
// then. Callers are served in order. If there is no such token, it returns an Exhausted error.
func (l *rateLimiter[K]) reserve(key K, now time.Time, maxWait time.Duration) (time.Duration, error) {
	b := l.buckets.GetOrCreate(key, l.newBucket)
	if b.AllowN(now, 1) {
		return 0, nil
	}
	l.queueing.Lock()
	defer l.queueing.Unlock()
	if wait := untilNextToken(b, now); wait >= maxWait {
		return 0, errTooManyRequests(wait)
	}
	return b.ReserveN(now, 1).DelayFrom(now), nil
}

// check returns an Exhausted error if key has no tokens left. It does not consume a token.
func (l *rateLimiter[K]) check(key K, now time.Time) error {
	if b, ok := l.buckets.Get(key); ok && b.TokensAt(now) < 1 {
		return errTooManyRequests(0)
	}
	return nil
}

func errTooManyRequests(wait time.Duration) error {
	return &problem.Error{Kind: problem.Exhausted, Msg: "too many requests; try again later", RetryAfter: max(wait, time.Second)}
}

// untilNextToken returns how long it takes until b has a token.
func untilNextToken(b *rate.Limiter, now time.Time) time.Duration {
	return time.Duration(max(1-b.TokensAt(now), 0) / float64(b.Limit()) * float64(time.Second))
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
