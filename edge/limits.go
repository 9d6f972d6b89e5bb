package edge

import (
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"parley/internal/cache"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// Rate limits per user, per workspace and per IP address. An office of 5,000 users may share an address.
const (
	authFailuresPerS, authFailuresBurst = 20, 5000
	// Valid and invalid session credentials look the same until a cell has checked them. Lookups
	// from addresses over the failure limit therefore wait in a queue per workspace, which holds
	// suspectLookupsPerS × suspectLookupWait = 1,000 requests.
	suspectLookupsPerS, suspectLookupWait = 200, 5 * time.Second
	// Clients can cause each kind of warning at most every ten seconds, after a short burst.
	warningsPerS, warningsBurst = 0.1, 3
	ticketsPerS, ticketsBurst   = 5, 100
	// The limits on requests and socket frames are backstops. Cells throttle a workspace by their own load.
	requestsPerS, requestsBurst                   = 200, 2000
	serviceRequestsPerS, serviceRequestsBurst     = 5000, 10_000
	anonymousRequestsPerS, anonymousRequestsBurst = 1000, 20_000
	workspaceRequestsPerS, workspaceRequestsBurst = 30_000, 100_000
	// bucketsMax limits the keys tracked by a rate limiter. The least recently used are evicted
	// first.
	bucketsMax = 100_000
)

// rateLimiter holds a token bucket per key, such as a user or an IP address.
type rateLimiter[K comparable] struct {
	buckets   *cache.Cache[K, *rate.Limiter]
	newBucket func() *rate.Limiter
	queueing  sync.Mutex         // makes the check against maxWait atomic with the reservation
	refused   prometheus.Counter // may be nil
}

func newRateLimiter[K comparable](perS rate.Limit, burst int) *rateLimiter[K] {
	return &rateLimiter[K]{buckets: cache.New[K, *rate.Limiter](bucketsMax), newBucket: func() *rate.Limiter { return rate.NewLimiter(perS, burst) }}
}

// countedIn makes l count its refusals under the given label, and returns l.
func (l *rateLimiter[K]) countedIn(m *metrics, limit string) *rateLimiter[K] {
	l.refused = m.limited.WithLabelValues(limit)
	return l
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
		if l.refused != nil {
			l.refused.Inc()
		}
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

// requestRates holds the rate limits that HTTP requests and socket frames share.
type requestRates struct {
	users         *rateLimiter[userKey]
	serviceTokens *rateLimiter[topology.WorkspaceID]
	anonymous     *rateLimiter[addressKey]
	workspaces    *rateLimiter[topology.WorkspaceID]
}

// addressKey identifies the clients at one IP address that call a workspace without a credential.
type addressKey struct {
	workspace topology.WorkspaceID
	address   string
}

func newRequestRates(m *metrics) *requestRates {
	return &requestRates{
		users:         newRateLimiter[userKey](requestsPerS, requestsBurst).countedIn(m, "user_rate"),
		serviceTokens: newRateLimiter[topology.WorkspaceID](serviceRequestsPerS, serviceRequestsBurst).countedIn(m, "service_token_rate"),
		anonymous:     newRateLimiter[addressKey](anonymousRequestsPerS, anonymousRequestsBurst).countedIn(m, "anonymous_rate"),
		workspaces:    newRateLimiter[topology.WorkspaceID](workspaceRequestsPerS, workspaceRequestsBurst).countedIn(m, "workspace_rate"),
	}
}

// consume counts a request against its user and workspace. The service tokens of a workspace, which have no
// user, share one limit. A request over the user's limit does not use up the workspace's.
func (l *requestRates) consume(key userKey, now time.Time) (err error) {
	if key.user == "" {
		err = l.serviceTokens.consume(key.workspace, now)
	} else {
		err = l.users.consume(key, now)
	}
	if err != nil {
		return err
	}
	return l.workspaces.consume(key.workspace, now)
}

// consumeAnonymous counts a request without a verified credential. Any client can send those, so they may use
// only half of the workspace's burst.
func (l *requestRates) consumeAnonymous(key addressKey, now time.Time) error {
	if err := l.anonymous.consume(key, now); err != nil {
		return err
	}
	if b, ok := l.workspaces.buckets.Get(key.workspace); ok && b.TokensAt(now) < workspaceRequestsBurst/2 {
		l.workspaces.refused.Inc()
		return errTooManyRequests(0)
	}
	return l.workspaces.consume(key.workspace, now)
}

// warning is a kind of log line that is rate limited.
type warning int

const (
	authFailureWarning warning = iota
	proxyHeaderWarning
)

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
// seen before, and counts the request against the workspace. It returns at once unless the client's
// address is over the failure limit. Such a client is delayed rather than refused, because it may share
// its address with the one that failed.
func (e *Edge) admitLookup(r *http.Request, ws topology.WorkspaceID) error {
	client, now := e.clientIP(r), time.Now()
	if _, known := e.routes.Route(ws); !known {
		ws = "" // invented IDs share their limits
	}
	if e.authLimiter.check(client, now) != nil {
		wait, err := e.lookupLimiter.reserve(ws, now, suspectLookupWait)
		if err != nil {
			return err
		}
		if err := sleep.For(r.Context(), wait); err != nil {
			return err
		}
	}
	return e.rates.consumeAnonymous(addressKey{ws, client}, time.Now())
}
