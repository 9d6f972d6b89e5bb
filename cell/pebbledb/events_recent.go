package pebbledb

import (
	"slices"

	"parley/cell/eventlog"
)

// recentEvents newest events of each partition stay in memory, or up to twice as many:
// workers follow posts by a second or two, and reading back what was just appended would
// cost more than the append. All partitions together have 15 MB at most.
const recentEvents = 1024

// recordAppend notes what was appended, and wakes who waits for it; the lock is held.
func (p *partition) recordAppend(events []eventlog.Event) {
	if len(events) == 0 {
		return
	}
	p.last += eventlog.Position(len(events))
	if p.recent = append(p.recent, events...); len(p.recent) > 2*recentEvents {
		p.recent = slices.Clone(p.recent[len(p.recent)-recentEvents:])
	}
	if p.appended != nil {
		close(p.appended)
		p.appended = nil
	}
}

// readCached are events after a position, if all that there are of them up to the
// limit are in memory.
func (p *partition) readCached(after eventlog.Position, limit int) ([]eventlog.Event, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.loaded {
		return nil, false
	}
	if after >= p.last {
		return nil, true
	}
	n := int(min(p.last-after, 2*recentEvents+1))
	if n > len(p.recent) {
		return nil, false
	}
	out := p.recent[len(p.recent)-n:]
	return slices.Clone(out[:min(limit, n)]), true
}
