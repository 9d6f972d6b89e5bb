package admission

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Limits are an operator's settings for a workspace. Each process of a cell applies them separately.
// Zero fields mean a weight of 1 and no limit.
type Limits struct {
	Weight       int     // the workspace's share of a busy cell, relative to others
	PostsPerS    float64 // requests of class Post, with a burst of twice the rate
	RequestsPerS float64 // requests of the other classes, with a burst of twice the rate
}

// Controller admits the work of one process of a cell, and accounts for it by workspace. A nil
// Controller admits everything.
type Controller struct {
	cores   int
	limits  func(topology.WorkspaceID) Limits
	queues  [numClasses]*Queue
	metrics *metrics
	store   StoreSensor // nil with embedded stores

	mu       sync.Mutex
	accounts map[topology.WorkspaceID]*account
	// The latest times at which a workspace was throttled, and at which a copy ran.
	lastThrottled, lastCopy time.Time
	lastingDelay            time.Duration // moving average of the scheduling delay
}

// account is the state of a workspace that was recently active. Controller.mu guards it.
type account struct {
	weight          int
	posts, requests *rate.Limiter // nil without a limit
	lastActive      time.Time
	lastTightened   time.Time
	lastThrottled   time.Time
	lastTimeout     time.Time // see RecordTimeout
	shed            bool      // a request was refused in the current interval, and not by a rate limit
	inFlight        int       // requests that wait or run
	overloaded      bool      // see detectOverload
	overflows       int       // recent intervals in which posts were refused
	usage           Usage
	classes         [numClasses]classLoad
	store           storeLoad
	slowUntil       time.Time // see SlowPosts
	slowPerS        float64
}

// New returns a Controller. It calls limits for every request, so that function must not block; nil
// means the defaults. It throttles workspaces only while Run runs.
func New(limits func(topology.WorkspaceID) Limits) *Controller {
	c := &Controller{cores: Cores(), limits: limits, accounts: map[topology.WorkspaceID]*account{}}
	if limits == nil {
		c.limits = func(topology.WorkspaceID) Limits { return Limits{} }
	}
	for class := range numClasses {
		c.queues[class] = NewQueue(class.config(c.cores))
	}
	c.metrics = newMetrics(c)
	return c
}

// Ticket is the permission to run a request. The zero value does nothing.
type Ticket struct {
	c       *Controller
	account *account
	slot    *Slot
	class   Class
}

// Admit waits for a request's turn, or refuses it as Queue.Acquire does. The caller must call Done on
// the ticket, once.
func (c *Controller) Admit(ctx context.Context, class Class, r Request) (Ticket, error) {
	if c == nil {
		return Ticket{}, nil
	}
	limits, began := c.limits(r.Workspace), time.Now()
	r.Weight = limits.Weight
	a, err := c.begin(class, r, limits, began)
	var slot *Slot
	if err == nil {
		slot, err = c.queues[class].Acquire(ctx, r)
	}
	if err != nil {
		c.recordRefusal(a, class, err)
		return Ticket{}, err
	}
	if slot.granted != nil {
		c.metrics.waited[class].Observe(slot.started.Sub(began).Seconds())
	}
	return c.issue(a, class, slot), nil
}

// TryAdmit is like Admit for a request that can start at once. Otherwise it returns false and counts nothing.
func (c *Controller) TryAdmit(class Class, r Request) (Ticket, bool) {
	if c == nil {
		return Ticket{}, true
	}
	limits := c.limits(r.Workspace)
	r.Weight = limits.Weight
	slot := c.queues[class].TryAcquire(r)
	if slot == nil {
		return Ticket{}, false
	}
	a, err := c.begin(class, r, limits, time.Now())
	if err == nil {
		return c.issue(a, class, slot), true
	}
	slot.Release()
	c.mu.Lock()
	defer c.mu.Unlock()
	a.inFlight--
	return Ticket{}, false
}

func (c *Controller) issue(a *account, class Class, slot *Slot) Ticket {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := &a.classes[class]
	l.queued = l.queued || slot.granted != nil
	l.addRunning(slot.width, time.Now())
	return Ticket{c: c, account: a, slot: slot, class: class}
}

// begin counts a request as in flight, and applies the operator's rate limits.
func (c *Controller) begin(class Class, r Request, limits Limits, now time.Time) (*account, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.account(r.Workspace)
	a.weight, a.lastActive = max(limits.Weight, 1), now
	a.inFlight++
	if r.Followup {
		return a, nil
	}
	if class == Post {
		return a, consume(&a.posts, limits.PostsPerS, now, "posts")
	}
	return a, consume(&a.requests, limits.RequestsPerS, now, "requests")
}

func (c *Controller) account(ws topology.WorkspaceID) *account {
	a := c.accounts[ws]
	if a == nil {
		a = &account{weight: 1}
		c.accounts[ws] = a
	}
	return a
}

// errRateLimit marks the refusals that an operator's limit causes.
var errRateLimit = errors.New("rate limit")

// consume takes a token from *l, which it replaces if the rate has changed.
func consume(l **rate.Limiter, perS float64, now time.Time, what string) error {
	if perS <= 0 {
		*l = nil
		return nil
	}
	if *l == nil || (*l).Limit() != rate.Limit(perS) {
		*l = rate.NewLimiter(rate.Limit(perS), int(math.Ceil(2*perS)))
	}
	if (*l).AllowN(now, 1) {
		return nil
	}
	return &problem.Error{
		Kind: problem.Exhausted, Msg: "the workspace has exceeded its rate limit for " + what + "; try again shortly", Cause: errRateLimit,
		RetryAfter: max(time.Second, time.Duration(float64(time.Second)/perS)),
	}
}

func (c *Controller) recordRefusal(a *account, class Class, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.inFlight--
	switch {
	case errors.Is(err, errRateLimit):
		c.metrics.limited[class].Inc()
		a.usage.Limited++
	case errors.Is(err, context.Canceled):
		return
	default:
		c.metrics.shed[class].Inc()
		a.classes[class].queued, a.shed = true, true
		a.classes[class].refused++
	}
	a.usage.Refused++
}

// RecordTimeout counts a request that the caller has refused because earlier ones have waited too long. Slow stores
// cause that while the process itself is idle.
func (c *Controller) RecordTimeout(class Class, ws topology.WorkspaceID) {
	if c == nil {
		return
	}
	c.metrics.shed[class].Inc()
	c.mu.Lock()
	defer c.mu.Unlock()
	a, now := c.account(ws), time.Now()
	a.lastActive, a.lastTimeout = now, now
	a.usage.Refused++
}

// Done ends a request that has received and sent the given number of bytes.
func (t Ticket) Done(bytes int) {
	if t.c == nil {
		return
	}
	held := t.slot.release(bytes)
	cost := t.class.cost(held, t.slot.width, bytes)
	t.c.metrics.cost[t.class].Add(cost.Seconds())
	t.c.metrics.admitted[t.class].Inc()
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.account.inFlight--
	l := &t.account.classes[t.class]
	l.addRunning(-t.slot.width, time.Now())
	l.completed, l.held, l.cost = l.completed+1, l.held+held, l.cost+cost
	u := &t.account.usage
	u.Requests++
	u.Bytes += int64(bytes)
	u.Cost[t.class] += cost
}

// Usage is what a workspace has used of a process during a period.
type Usage struct {
	Requests, Refused int64 // completed and refused requests
	Limited           int64 // the part of Refused that an operator's rate limit caused
	Bytes             int64
	Cost              [numClasses]time.Duration // estimated processor and store time, by Class
	// Throttled is the time for which the workspace's requests were held back because the process or
	// its stores were overloaded. An operator's rate limit does not count.
	Throttled time.Duration
}

// TakeUsage returns each workspace's usage since the previous call. It omits idle workspaces.
func (c *Controller) TakeUsage() map[topology.WorkspaceID]Usage {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[topology.WorkspaceID]Usage{}
	for ws, a := range c.accounts {
		if a.usage != (Usage{}) {
			out[ws], a.usage = a.usage, Usage{}
		}
	}
	return out
}
