package admission

import (
	"time"

	"parley/internal/topology"
)

const (
	// overloadedFor is how long after throttling a process counts as overloaded, and after a copy's
	// latest request the copy counts as running.
	overloadedFor = 2 * time.Second
	// slowFor is how long a call of SlowPosts has an effect.
	slowFor = 3 * time.Second
)

// ReserveForCopy records that a workspace is being copied for a move, and reports whether the process is overloaded.
// While a copy runs, heavy workspaces are throttled for it as they are for a light workspace.
func (c *Controller) ReserveForCopy() (overloaded bool) {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastCopy = time.Now()
	return c.lastCopy.Sub(c.lastThrottled) < overloadedFor
}

// SlowPosts limits a workspace to about perS posts per second for the next seconds, so that its move can
// catch up. Unless required is set, it affects only a workspace that is being throttled anyway.
func (c *Controller) SlowPosts(ws topology.WorkspaceID, perS float64, required bool) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	a, now := c.accounts[ws], time.Now()
	if a == nil {
		return
	}
	throttled := a.classes[Post].backlog && now.Sub(a.lastThrottled) < overloadedFor // a burst also queues posts
	if required || throttled || now.Before(a.slowUntil) {
		a.slowUntil, a.slowPerS = now.Add(slowFor), perS
	}
}

// applySlowdown converts the rate of SlowPosts to slots, by Little's law.
func (c *Controller) applySlowdown(ws topology.WorkspaceID, a *account, now time.Time) {
	l := &a.classes[Post]
	if now.After(a.slowUntil) {
		if a.slowPerS > 0 { // the move has ended, or no longer needs it
			a.slowPerS = 0
			c.setLimit(ws, a, Post, 0)
		}
		return
	}
	c.setLimit(ws, a, Post, a.slowPerS*max(l.meanHold, minPause/10).Seconds())
}
