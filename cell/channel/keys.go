package channel

import (
	"context"
	"math"
	"time"

	"github.com/bits-and-blooms/bloom/v3"

	"parley/cell/change"
	"parley/cell/history"
	"parley/internal/topology"
)

const (
	// falsePositiveRate is how many new keys a sieve takes for old ones, and the history store
	// is asked. It costs 3 bytes a key.
	falsePositiveRate = 1e-5
	// minFilterKeys and sieveMost are the keys of a channel's first sieve and of its largest:
	// each is twice as large as the one before.
	minFilterKeys = 256
	maxFilterKeys = 1 << 16
	// maxFilters bounds what a channel remembers: 1.5 million keys, 17 posts a second for
	// a day. They take 4.5 MB.
	maxFilters = 30
	// backfillThreshold is how often a channel asks the history store for a key before it reads the
	// older ones: a page of them costs a few such questions.
	backfillThreshold = 2
)

// pastKeys remembers the keys of the changes that are in memory no more. Nearly every
// post has a new key, and would else have to ask the history store for it.
type pastKeys struct {
	from         topology.Rev // older changes, below this rev, are still to be read for their keys; 1 = none is
	missingUntil int64        // keys of changes up to this time, as in Change.TS, may be missing
	lookups      int          // how often the history store was asked for a key meanwhile
	reading      bool         // asks has reached its bound: older changes are read, a page with each post
	filters      []keyFilter  // the newest last
	bytes        int          // of all sieves
}

// keyFilter is a Bloom filter for size keys, of which left may still be added.
type keyFilter struct {
	*bloom.BloomFilter
	size, left int
	newest     int64 // TS of its changes
}

func newPastKeys(m history.Mark) pastKeys {
	if m.Applied == 0 {
		return pastKeys{from: 1, missingUntil: math.MinInt64}
	}
	return pastKeys{from: m.Applied + 1, missingUntil: m.TS}
}

func (k keyID) bytes() []byte { return append(append([]byte(k.author), 0), k.key...) }

func (p *pastKeys) add(k keyID, ts int64) {
	if n := len(p.filters); n == 0 || p.filters[n-1].left == 0 {
		p.grow(ts)
	}
	s := &p.filters[len(p.filters)-1]
	s.Add(k.bytes())
	s.left--
	s.newest = max(s.newest, ts)
}

// grow begins another sieve, and lets go of those that are old or too many.
func (p *pastKeys) grow(ts int64) {
	for len(p.filters) == maxFilters || len(p.filters) > 0 && p.filters[0].newest <= ts-history.Window.Microseconds() {
		if len(p.filters) == maxFilters {
			p.from = 1 // there is no room for older ones
		}
		p.missingUntil = max(p.missingUntil, p.filters[0].newest)
		p.bytes -= int(p.filters[0].Cap() / 8)
		p.filters = p.filters[1:]
	}
	size := minFilterKeys
	if n := len(p.filters); n > 0 {
		size = min(2*p.filters[n-1].size, maxFilterKeys)
	}
	s := keyFilter{BloomFilter: bloom.NewWithEstimates(uint(size), falsePositiveRate), size: size, left: size, newest: math.MinInt64}
	p.filters = append(p.filters, s)
	p.bytes += int(s.Cap() / 8)
}

// complete: no key that still counts is missing.
func (p *pastKeys) complete(now time.Time) bool {
	return p.missingUntil <= now.Add(-history.Window).UnixMicro()
}

// isNew: no change that is in memory no more has the key. If not, one may have it.
func (p *pastKeys) isNew(k keyID, now time.Time) bool {
	if !p.complete(now) {
		return false
	}
	b := k.bytes()
	for i := range p.filters {
		if p.filters[i].Test(b) {
			return false
		}
	}
	return true
}

// readsOn: the channel has asked often enough to read the keys of older changes.
func (p *pastKeys) startBackfill(now time.Time) bool {
	if p.reading || p.complete(now) || p.from <= 1 || len(p.filters) == maxFilters {
		return false
	}
	p.lookups++
	p.reading = p.lookups > backfillThreshold
	return p.reading
}

// backfillKeys remembers the keys of a page of older changes, if it is time for it. An
// error says only that they are not known yet.
func (c *openChannel) backfillKeys(ctx context.Context, now time.Time) {
	c.mu.Lock()
	p := &c.tail.past
	from, due := p.from, p.startBackfill(now)
	c.mu.Unlock()
	if !due {
		return
	}
	first := topology.Rev(1)
	if from > logPage {
		first = from - logPage
	}
	cs, err := c.sh.hold.Tail(ctx, c.ref, first, int(from-first)) //nolint:gosec // at most logPage
	c.mu.Lock()
	defer c.mu.Unlock()
	p.reading = false
	if err == nil {
		p.addPage(from, first, cs)
	}
}

// addPage takes the changes from first up to below from. What it can't be sure of stays
// unknown: a key that is missed would let a post in twice.
func (p *pastKeys) addPage(from, first topology.Rev, cs []change.Change) {
	if topology.Rev(len(cs)) != from-first || len(cs) == 0 {
		p.from = 1 // the log begins later, or gave less than it has
		return
	}
	for i := range cs {
		if c := &cs[i]; c.ClientMsgID != "" {
			p.add(keyID{c.Author, c.ClientMsgID}, c.TS)
		}
	}
	if p.from != from { // keys were let go meanwhile
		return
	}
	p.from, p.missingUntil = first, cs[0].TS
	if first == 1 {
		p.missingUntil = math.MinInt64
	}
}
