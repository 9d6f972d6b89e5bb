package admission

import (
	"context"
	"time"

	"parley/internal/topology"
)

// The queues bound the work in flight, but that much work can still keep every core busy and so delay
// the requests of other workspaces. Run therefore lowers the limits of the heaviest workspaces while
// the scheduling delay exceeds a target, and raises them while it does not.

const (
	adjustInterval = 100 * time.Millisecond
	// sharedTarget applies while a lighter workspace is active, and soloTarget otherwise. The latter
	// allows full throughput, and only keeps heartbeats and replication on time.
	sharedTarget, soloTarget = 2 * time.Millisecond, 25 * time.Millisecond
	// activeFor is how long after its latest request a workspace counts as active.
	activeFor = 10 * time.Second
	// accountTTL is how long an idle workspace's account is kept.
	accountTTL = time.Minute
	// minHeavyLoad is the cost per second and core below which a workspace is never throttled.
	minHeavyLoad = 0.1
	// decrease and increase are the factors by which one adjustment changes a limit.
	decrease, increase = 0.6, 1.1
	// stalledAfter is the number of intervals without a completed request after which a limit makes
	// room for one more. The running requests are then waiting for something other than a core.
	stalledAfter = 3
)

// classLoad is a workspace's recent use of one class.
type classLoad struct {
	// Sums over the current interval.
	completed            int
	held, slotTime, cost time.Duration
	queued               bool // a request waited or was refused

	load     float64 // moving average of the cost per second
	limit    float64 // 0 if the class is not throttled
	meanHold time.Duration
	slots    float64 // mean slots held in the last interval
	backlog  bool    // queued, for the last interval
	stalled  int     // consecutive intervals with a backlog and no completed request
}

func (l *classLoad) add(held time.Duration, width int, cost time.Duration) {
	l.completed++
	l.held, l.slotTime, l.cost = l.held+held, l.slotTime+held*time.Duration(width), l.cost+cost
}

// endInterval updates the averages and resets the sums.
func (l *classLoad) endInterval(elapsed time.Duration, waiting bool) {
	l.load += (l.cost.Seconds()/elapsed.Seconds() - l.load) / 3
	l.slots, l.backlog = l.slotTime.Seconds()/elapsed.Seconds(), l.queued || waiting
	if l.stalled++; l.completed > 0 || !l.backlog {
		l.stalled = 0
	}
	if l.completed > 0 {
		l.meanHold = l.held / time.Duration(l.completed)
	}
	l.completed, l.held, l.slotTime, l.cost, l.queued = 0, 0, 0, 0, false
}

func (a *account) load() (sum float64) {
	for i := range a.classes {
		sum += a.classes[i].load
	}
	return sum
}

// heldBack reports whether the workspace had more work in the last interval than it could start.
func (a *account) heldBack() bool {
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
	for last := time.Now(); ctx.Err() == nil; {
		delay := sensor(ctx, adjustInterval)
		now := time.Now()
		c.adjust(now, max(now.Sub(last), time.Millisecond), delay)
		last = now
	}
}

func (c *Controller) adjust(now time.Time, elapsed, delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	heaviest := c.endInterval(now, elapsed, delay > 0)
	isHeavy := func(a *account) bool {
		load := a.load()
		return load/float64(a.weight) >= heaviest/2 && load >= minHeavyLoad*float64(c.cores)
	}
	target := soloTarget
	for _, a := range c.accounts {
		if now.Sub(a.lastActive) < activeFor && !isHeavy(a) && !a.heldBack() {
			target = sharedTarget
		}
	}
	for ws, a := range c.accounts {
		switch {
		case delay > target && isHeavy(a):
			c.tighten(ws, a)
		case delay <= target || !a.heldBack() || a.load()/float64(a.weight) < heaviest/2:
			c.relax(ws, a)
		}
		c.unstall(ws, a)
	}
	c.metrics.delay.Set(delay.Seconds())
}

// endInterval updates every account, and returns the highest load per weight.
func (c *Controller) endInterval(now time.Time, elapsed time.Duration, busy bool) (heaviest float64) {
	throttled := 0
	for ws, a := range c.accounts {
		if a.inFlight == 0 && now.Sub(a.lastActive) > accountTTL {
			delete(c.accounts, ws) // relax has long since removed its limits
			continue
		}
		for class := range numClasses {
			waiting := 0
			if a.inFlight > 0 {
				_, waiting = c.queues[class].loadOf(ws)
			}
			a.classes[class].endInterval(elapsed, waiting > 0)
		}
		if a.heldBack() && (busy || a.limited()) {
			a.usage.Throttled += elapsed
			throttled++
		}
		heaviest = max(heaviest, a.load()/float64(a.weight))
	}
	c.metrics.throttled.Set(float64(throttled))
	return heaviest
}

func (a *account) limited() bool {
	for i := range a.classes {
		if a.classes[i].limit > 0 {
			return true
		}
	}
	return false
}

// tighten lowers the limit of the lowest class that causes a significant part of a workspace's load
// and is not yet at its minimum.
func (c *Controller) tighten(ws topology.WorkspaceID, a *account) {
	for class := numClasses - 1; class >= 0; class-- {
		l := &a.classes[class]
		least := class.minLimit(c.cores, l.meanHold)
		if l.load < a.load()/10 || l.limit > 0 && l.limit <= least {
			continue
		}
		current := l.slots
		if l.limit > 0 && (l.backlog || l.limit < current) {
			current = l.limit
		}
		c.setLimit(ws, a, class, max(least, current*decrease))
		return
	}
}

// relax raises the limit of the highest class that has a backlog, and those of the classes without one.
// It removes a limit that is no longer reached.
func (c *Controller) relax(ws topology.WorkspaceID, a *account) {
	raised := false
	for class := range numClasses {
		switch l := &a.classes[class]; {
		case l.limit == 0 || l.backlog && raised:
		case l.limit >= float64(c.queues[class].cfg.Slots):
			c.setLimit(ws, a, class, 0)
		default:
			c.setLimit(ws, a, class, l.limit*increase)
			raised = raised || l.backlog
		}
	}
}

func (c *Controller) unstall(ws topology.WorkspaceID, a *account) {
	for class := range numClasses {
		if l := &a.classes[class]; l.limit > 0 && l.stalled >= stalledAfter {
			used, _ := c.queues[class].loadOf(ws)
			c.setLimit(ws, a, class, max(l.limit, float64(used+1)))
			l.stalled = 0
		}
	}
}

func (c *Controller) setLimit(ws topology.WorkspaceID, a *account, class Class, slots float64) {
	a.classes[class].limit = slots
	c.queues[class].setLimit(ws, slots)
}
