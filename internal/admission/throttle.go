package admission

import (
	"cmp"
	"context"
	"time"

	"parley/internal/topology"
)

// The queues bound the work in flight, but that much work can still keep every core busy and so delay
// the requests of other workspaces. Run therefore gives each workspace a limit per class, much as TCP
// controls congestion. A limit starts low and doubles while it is reached. It falls for the heaviest
// workspaces while the scheduling delay or the wait for the store exceeds a target, and then rises slowly.

const (
	// SampleInterval is the period over which the scheduling delay is averaged.
	SampleInterval = 100 * time.Millisecond
	// sharedTarget applies while a lighter workspace is active, and soloTarget otherwise. The latter
	// allows full throughput, and only keeps heartbeats and replication on time.
	sharedTarget, soloTarget = 2 * time.Millisecond, 25 * time.Millisecond
	// delaySamples is the number of samples over which a lasting delay is averaged. A garbage collection delays fewer.
	delaySamples = 10
	// A workspace is overloaded once its posts were both completed and refused in overloadSamples intervals, which
	// neither a burst nor a stall causes. Each other interval cancels one of them, of at most maxOverloadSamples. That
	// outlasts the edges' backoff, during which the cell sees no excess.
	overloadSamples, maxOverloadSamples = 3, 20
	// activeFor is how long after its latest request a workspace counts as active.
	activeFor = 10 * time.Second
	// manyRequests is the most that one connection can have in progress.
	manyRequests = 64
	// accountTTL is how long an idle workspace's account is kept.
	accountTTL = time.Minute
	// Throttling begins only above startLoad, in cost per second and core, and never goes below minLoad.
	startLoad, minLoad = 0.3, 0.1
	// The factors by which one adjustment changes a limit. slowIncrease applies for cautionFor after a
	// decrease, while the process is busy and shared.
	decrease, slowIncrease, fastIncrease = 0.6, 1.05, 2
	maxDecrease                          = 0.25 // if the delay is far above the target
	cautionFor                           = 5 * time.Second
)

// classLoad is a workspace's recent use of one class.
type classLoad struct {
	running int       // slots
	since   time.Time // when slotTime was last updated

	// Sums over the current interval.
	completed, refused   int // refused excludes what an operator's rate limit refused
	held, slotTime, cost time.Duration
	queued               bool // a request waited or was refused

	load     float64 // moving average of the cost per second
	shedLoad float64 // moving average of what the refused requests would have cost per second
	limit    float64 // 0 means the class's initial limit
	meanHold time.Duration
	slots    float64 // mean slots held in the last interval
	backlog  bool    // queued, for the last interval
}

// addRunning changes the number of slots that are held.
func (l *classLoad) addRunning(slots int, now time.Time) {
	l.slotTime += time.Duration(l.running) * now.Sub(l.since)
	l.running, l.since = l.running+slots, now
}

// endInterval updates the averages and resets the sums.
func (l *classLoad) endInterval(class Class, now time.Time, elapsed time.Duration, waiting bool) {
	if l.addRunning(0, now); class != Post && class != SignIn { // a long request counts while it runs
		l.cost = l.slotTime
	}
	l.load += (l.cost.Seconds()/elapsed.Seconds() - l.load) / 3
	l.slots, l.backlog = l.slotTime.Seconds()/elapsed.Seconds(), l.queued || waiting
	if l.completed > 0 {
		l.meanHold = l.held / time.Duration(l.completed)
	}
	l.shedLoad += (float64(l.refused)*class.cost(l.meanHold, 1, 0).Seconds()/elapsed.Seconds() - l.shedLoad) / 3
	l.completed, l.refused, l.held, l.slotTime, l.cost, l.queued = 0, 0, 0, 0, 0, false
}

// allowed returns the slots from which a decrease starts.
func (l *classLoad) allowed() float64 {
	if l.limit > 0 && (l.backlog || l.limit < l.slots) {
		return l.limit
	}
	return l.slots
}

func (a *account) load() (sum float64) {
	for i := range a.classes {
		sum += a.classes[i].load
	}
	return sum
}

// demand returns the load per weight by which workspaces are ranked. It includes refused requests, because throttling
// hides the load of the workspace that causes an overload. They count only up to startLoad, so that they cannot hide
// the load of another workspace.
func (a *account) demand(cores int) float64 {
	var shed float64
	for i := range a.classes {
		shed += a.classes[i].shedLoad
	}
	return (a.load() + min(shed, startLoad*float64(cores))) / float64(a.weight)
}

// hasBacklog reports whether the workspace had more work in the last interval than it could start.
func (a *account) hasBacklog() bool {
	for i := range a.classes {
		if a.classes[i].backlog {
			return true
		}
	}
	return false
}

// Sensor measures the scheduling delay during the next period, which it waits for. It returns 0 if the
// process is not the cause of the delay.
type Sensor func(ctx context.Context, period time.Duration) time.Duration

// Run throttles the heaviest workspaces while the process is overloaded, until ctx is done.
func (c *Controller) Run(ctx context.Context, sensor Sensor) {
	for class, q := range c.queues {
		q.setInitialLimit(Class(class).initialLimit(c.cores))
	}
	for last := time.Now(); ctx.Err() == nil; {
		delay := sensor(ctx, SampleInterval)
		last = c.adjust(last, delay)
	}
}

// adjust ends the interval that began at last, and returns the current time.
func (c *Controller) adjust(last time.Time, delay time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	heaviest := c.endInterval(now, max(now.Sub(last), time.Millisecond), delay > 0)
	c.sampleStore(now)
	c.lastingDelay += (min(delay, 4*soloTarget) - c.lastingDelay) / delaySamples
	target, shared := soloTarget, c.sharing(now, heaviest)
	if shared != alone {
		target = sharedTarget
	}
	for ws, a := range c.accounts {
		c.adjustLimits(ws, a, processLoad{delay, target, heaviest, shared}, now)
		c.applySlowdown(ws, a, now)
	}
	c.metrics.delay.Set(delay.Seconds())
	return now
}

// processLoad describes an interval of the whole process.
type processLoad struct {
	delay, target time.Duration // of scheduling
	heaviest      float64       // the highest demand
	sharing       sharing
}

// adjustLimits lowers or raises one workspace's limits.
func (c *Controller) adjustLimits(ws topology.WorkspaceID, a *account, p processLoad, now time.Time) {
	shared := p.sharing != alone
	slowProcess, slowStore := p.delay > p.target && c.isHeavy(a, p.heaviest), a.store.overloads(shared)
	switch {
	case slowProcess || slowStore:
		if slowProcess {
			c.tighten(ws, a, p.sharing, max(min(decrease, 2*p.target.Seconds()/p.delay.Seconds()), maxDecrease))
		} else {
			c.relax(ws, a, fastIncrease, Read, SignIn, Search)
		}
		if slowStore {
			c.tightenWrites(ws, a, p.sharing)
			a.store.lastTightened = now
		}
		if !shared || !a.store.heavy {
			c.raiseToMinimum(ws, a, p.sharing)
		}
		a.lastTightened = now
	case shared && (p.delay > 0 || a.store.heavy) && now.Sub(a.lastTightened) < cautionFor:
		c.relax(ws, a, slowIncrease, Post, Read, SignIn, Search, Bulk)
	default:
		c.relax(ws, a, fastIncrease, Post, Read, SignIn, Search, Bulk)
	}
}

// isHeavy reports whether a workspace is among the heaviest, given the highest demand.
func (c *Controller) isHeavy(a *account, heaviest float64) bool {
	least := startLoad
	if a.hasBacklog() {
		least = minLoad
	}
	return a.demand(c.cores) >= heaviest/2 && a.load() >= least*float64(c.cores)
}

// sharing returns what needs the process beside the heaviest workspaces.
func (c *Controller) sharing(now time.Time, heaviest float64) sharing {
	if now.Sub(c.lastCopy) < overloadedFor {
		return contended
	}
	for _, a := range c.accounts {
		if now.Sub(a.lastActive) < activeFor && !c.isHeavy(a, heaviest) && !a.store.heavy && !a.hasBacklog() {
			if c.lastingDelay > soloTarget {
				return contended
			}
			return neighbours
		}
	}
	return alone
}

// endInterval updates every account, and returns the highest demand.
func (c *Controller) endInterval(now time.Time, elapsed time.Duration, busy bool) (heaviest float64) {
	throttled := 0
	for ws, a := range c.accounts {
		if a.inFlight == 0 && now.Sub(a.lastActive) > accountTTL {
			delete(c.accounts, ws) // its limits and its overload have long since been reset
			continue
		}
		c.detectOverload(ws, a)
		for class := range numClasses {
			waiting := a.inFlight > 0 && c.queues[class].waitingFor(ws) > 0
			a.classes[class].endInterval(class, now, elapsed, waiting)
		}
		if a.hasBacklog() && (now.Sub(a.lastTightened) < cautionFor || busy && a.shed) || c.saturatesStores(a, now) {
			a.usage.Throttled += elapsed
			throttled++
			a.lastThrottled, c.lastThrottled = now, now
		}
		a.shed = false
		heaviest = max(heaviest, a.demand(c.cores))
	}
	c.metrics.throttled.Set(float64(throttled))
	return heaviest
}

// detectOverload shortens a workspace's queue of posts while it keeps overflowing.
func (c *Controller) detectOverload(ws topology.WorkspaceID, a *account) {
	if l := &a.classes[Post]; l.refused > 0 && l.completed > 0 {
		a.overflows = min(a.overflows+1, maxOverloadSamples)
	} else {
		a.overflows = max(a.overflows-1, 0)
	}
	switch {
	case !a.overloaded && a.overflows >= overloadSamples:
		a.overloaded, a.overflows = true, maxOverloadSamples
		c.queues[Post].setOverloaded(ws, true)
	case a.overloaded && a.overflows == 0:
		a.overloaded = false
		c.queues[Post].setOverloaded(ws, false)
	}
}

// saturatesStores reports whether a workspace's requests time out although it has many in progress. The latter
// excludes a single client that sends faster than its connection allows.
func (c *Controller) saturatesStores(a *account, now time.Time) bool {
	return now.Sub(a.lastTimeout) < overloadedFor && a.inFlight > manyRequests
}

// tighten lowers the limit of the lowest class that causes a significant part of a workspace's load
// and is not yet at its minimum.
func (c *Controller) tighten(ws topology.WorkspaceID, a *account, s sharing, factor float64) {
	for class := numClasses - 1; class >= 0; class-- {
		l := &a.classes[class]
		least := class.minLimit(c.cores, s, l.meanHold)
		if l.load < a.load()/10 || l.limit > 0 && l.limit <= least {
			continue
		}
		c.setLimit(ws, a, class, max(least, l.allowed()*factor))
		return
	}
}

// raiseToMinimum raises initial limits that are below their minimum. Otherwise an overload that begins before a
// workspace has reached those limits, as after a failover, would keep it at them.
func (c *Controller) raiseToMinimum(ws topology.WorkspaceID, a *account, s sharing) {
	for _, class := range []Class{Post, Read} {
		l := &a.classes[class]
		if least := class.minLimit(c.cores, s, l.meanHold); l.backlog && cmp.Or(l.limit, class.initialLimit(c.cores)) < least {
			c.setLimit(ws, a, class, least)
		}
	}
}

// relax raises the limits that are reached; after a decrease, only that of the highest class. It moves the
// other limits back toward their initial values.
func (c *Controller) relax(ws topology.WorkspaceID, a *account, factor float64, classes ...Class) {
	raised := false
	for _, class := range classes {
		l, initial := &a.classes[class], class.initialLimit(c.cores)
		limit := l.limit
		if limit == 0 {
			limit = initial
		}
		switch {
		case l.backlog && raised && factor == slowIncrease:
		case l.backlog:
			limit, raised = min(limit*factor, float64(c.queues[class].cfg.Slots)), true
		case limit < initial:
			limit = min(limit*factor, initial)
		case limit > 4*l.slots:
			limit = max(limit/slowIncrease, initial)
		}
		if limit == initial {
			limit = 0
		}
		c.setLimit(ws, a, class, limit)
	}
}

func (c *Controller) setLimit(ws topology.WorkspaceID, a *account, class Class, slots float64) {
	if l := &a.classes[class]; l.limit != slots {
		l.limit = slots
		c.queues[class].setLimit(ws, slots)
	}
}
