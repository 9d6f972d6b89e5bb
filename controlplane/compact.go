package controlplane

import (
	"context"
	"maps"

	"parley/controlplane/state"
	"parley/internal/sleep"
	"parley/regions"
)

// How often a region's etcd is looked after, in gatherings: each half minute, and compacted every
// five.
const (
	usageCheckPolls     = 30
	checksPerCompaction = 10 // of the former
)

// maintainEtcd keeps a region's etcd from filling up. With its defaults etcd keeps every value that a key has ever
// had, and 2 GB at most; each process of a cell writes its load every three seconds. After
// some weeks it would take no routes and no registrations any more.
func (l *leader) maintainEtcd(ctx context.Context, r state.Region, p *regions.Publisher) {
	log := l.n.log.With("region", r.ID)
	var upTo int64
	full := false
	for n := 0; ; n++ {
		if n%checksPerCompaction == 0 {
			now, err := p.Compact(ctx, upTo)
			if err != nil && ctx.Err() == nil {
				log.Warn("the region's etcd can't be compacted; trying again", "err", err)
			} else {
				upTo = now
			}
		}
		if c, err := p.Condition(ctx); err == nil {
			if c.Full && !full {
				log.Error("the region's etcd is full and takes no writes: docs/runbooks/registry-full.md says how to mend it", "bytes", c.Bytes)
			}
			full = c.Full
			l.mu.Lock()
			l.conditions[r.ID] = c
			l.mu.Unlock()
		}
		if sleep.For(ctx, usageCheckPolls*l.n.cfg.GatherEvery) != nil {
			return
		}
	}
}

// etcdUsage is how each region's etcd was when it last said so.
func (l *leader) etcdUsage() map[string]regions.Condition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.conditions)
}
