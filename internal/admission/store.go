package admission

import (
	"time"

	"parley/internal/admission/fairqueue"
	"parley/internal/topology"
)

// A slow engine leaves the process idle, so the scheduling delay does not show it. The second signal for throttling
// is therefore the wait in the queues of the message store's driver.

const (
	// sharedStoreTarget is the acceptable wait while a lighter workspace is active, and soloStoreTarget otherwise.
	sharedStoreTarget, soloStoreTarget = 50 * time.Millisecond, time.Second
	// slowStoreSamples is the number of samples for which a wait may exceed sharedStoreTarget, so that a burst passes.
	slowStoreSamples = 10
	// storeDecrease is milder than decrease, because the queues take several intervals to respond.
	storeDecrease = 0.8
)

// StoreSensor is a store whose driver queues writes.
type StoreSensor interface {
	// Backlogs returns the workspaces that have queued writes. It must not block.
	Backlogs() map[topology.WorkspaceID]fairqueue.Backlog
}

// WatchStore makes Run also throttle the workspaces that saturate a store. Call it before Run.
func (c *Controller) WatchStore(s StoreSensor) { c.store = s }

// storeLoad is a workspace's recent use of the store's queues.
type storeLoad struct {
	wait          time.Duration
	queued        float64 // moving average of the queued writes per weight
	slowSamples   int     // rises with each sample above sharedStoreTarget, and falls with each other one
	heavy         bool    // the workspace is among those that saturate the store
	lastTightened time.Time
}

// sampleStore updates every account's storeLoad.
func (c *Controller) sampleStore(now time.Time) {
	if c.store == nil {
		return
	}
	backlogs, most, longest := c.store.Backlogs(), 0.0, time.Duration(0)
	for ws, a := range c.accounts {
		l, b := &a.store, backlogs[ws]
		l.wait = b.Wait
		l.queued += (float64(b.Writes)/float64(a.weight) - l.queued) / 3
		if b.Wait > sharedStoreTarget {
			l.slowSamples = min(l.slowSamples+1, 2*slowStoreSamples)
		} else {
			l.slowSamples = max(l.slowSamples-1, 0)
		}
		most, longest = max(most, l.queued), max(longest, b.Wait)
	}
	for _, a := range c.accounts {
		l := &a.store
		l.heavy = l.queued >= most/2 && (l.slowSamples > slowStoreSamples || now.Sub(l.lastTightened) < cautionFor)
	}
	c.metrics.storeWait.Set(longest.Seconds())
}

// overloads reports whether the workspace should be throttled for the store.
func (l *storeLoad) overloads(shared bool) bool {
	return l.heavy && (l.wait > soloStoreTarget || shared && l.wait > sharedStoreTarget)
}

// tightenWrites is like tighten for the classes that write messages.
func (c *Controller) tightenWrites(ws topology.WorkspaceID, a *account, s sharing) {
	for _, class := range []Class{Bulk, Post} {
		l := &a.classes[class]
		least := class.minLimit(c.cores, s, l.meanHold)
		if class == Post && s != alone { // a slow store may not reach the minimum rate of minLimit
			least = minSlowStorePosts
		}
		if current := l.allowed(); current > least {
			c.setLimit(ws, a, class, max(least, current*storeDecrease))
			return
		}
	}
}

// minSlowStorePosts is the lowest limit on a workspace's concurrent posts. It is well below the number of requests that
// the driver sends concurrently, so that the workspace leaves the store idle at times.
const minSlowStorePosts = 2
