package agree

import (
	"context"
	"time"

	"parley/cell/eventlog"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// eventHead is how far a channel's events go.
type eventHead struct{ last topology.Rev }

func (r *eventHead) rev() topology.Rev {
	if r == nil {
		return 0
	}
	return r.last
}

// readEvents reads the whole event log: per channel revs rise by one. A feeder that
// crashed appends again, so what was there may come again.
func (c *checker) readEvents(ctx context.Context) error {
	for p := range topology.Shard(topology.Shards) {
		end, err := c.Events.End(ctx, p)
		if err != nil {
			return err
		}
		for at := eventlog.Position(0); ; {
			es, last, err := c.readAfter(ctx, p, at, end)
			if err != nil {
				return err
			}
			if last <= at {
				break
			}
			c.expired[p] = c.expired[p] || at == 0 && last > eventlog.Position(len(es))
			at = last
			for _, e := range es {
				c.checkEvent(p, e)
			}
		}
	}
	return nil
}

// readAfter reads what follows a position. Nothing is the end only from the known one on: a
// store whose partition has just got another leader may not give all at once.
func (c *checker) readAfter(ctx context.Context, p topology.Shard, at, end eventlog.Position) ([]eventlog.Event, eventlog.Position, error) {
	for deadline := time.Now().Add(c.Patience); ; {
		es, upTo, err := c.Events.Read(ctx, p, at, pageSize)
		if err != nil || upTo > at || at >= end {
			return es, upTo, err
		}
		if !time.Now().Before(deadline) {
			return nil, at, problem.New(problem.Unavailable, "partition %d of the event log ends at %d, and gives nothing after %d; try again", p, end, at)
		}
		if err := sleep.For(ctx, eventRetryInterval); err != nil {
			return nil, at, err
		}
	}
}

// eventRetryInterval is how often a store is asked that does not give all of its events yet.
const eventRetryInterval = 100 * time.Millisecond

// mayHaveExpired says whether retention may have taken a channel's events, all of them:
// some of the partition are gone, and it is as long ago that the channel changed.
func (c *checker) mayHaveExpired(ref topology.ChannelRef, l *logSummary) bool {
	return c.events[ref] == nil && c.expired[ref.Shard()] && l.last < c.began.Add(-eventlog.Retention).UnixMicro()
}

func (c *checker) checkEvent(p topology.Shard, e eventlog.Event) {
	c.report.Events++
	if e.Channel.Shard() != p {
		c.report.add(InEvents, e.Channel.Channel, "an event of the channel is in partition %d, not %d", p, e.Channel.Shard())
	}
	r := c.events[e.Channel]
	switch {
	case r == nil: // the log keeps a week: the first may have any rev
		c.events[e.Channel] = &eventHead{e.Rev}
	case e.Rev == r.last+1:
		r.last = e.Rev
	case e.Rev > r.last:
		c.report.add(InEvents, e.Channel.Channel, "the event of rev %d follows that of rev %d", e.Rev, r.last)
		r.last = e.Rev
	}
}
