package channel_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/chat/channel"
	"parley/cell/store/history"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// measuredHistory counts the writes to a history store.
type measuredHistory struct {
	history.Store

	mu               sync.Mutex
	batches, changes int
	largestWrite     int
}

func (h *measuredHistory) Apply(ctx context.Context, bs []history.Batch) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.changes
	for _, b := range bs {
		h.batches, h.changes = h.batches+1, h.changes+len(b.Changes)
	}
	h.largestWrite = max(h.largestWrite, h.changes-before)
	return h.Store.Apply(ctx, bs)
}

func (h *measuredHistory) counts() (batches, changes, largestWrite int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.batches, h.changes, h.largestWrite
}

func TestDerive_BatchesGrowWithLoadAndLagIsBounded(t *testing.T) {
	for name, test := range map[string]struct {
		perS, channels int
		minPerChannel  int // changes that a write has for each of its channels, on average
		maxLag         time.Duration
	}{
		"light load":    {perS: 100, channels: 200, minPerChannel: 1, maxLag: 200 * time.Millisecond},
		"many channels": {perS: 1000, channels: 200, minPerChannel: 1, maxLag: 200 * time.Millisecond},
		"one channel":   {perS: 1000, channels: 1, minPerChannel: 100, maxLag: 200 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCell(t)
				h := &measuredHistory{Store: c.history}
				c.start("cs-1", func(_ *channel.Config, d *channel.Deps) { d.History = h })
				var refs []topology.ChannelRef
				for n := range test.channels {
					refs = append(refs, c.channel(n+1, "U1"))
				}
				for range 4 { // the delay reaches its usual value
					c.post(refs[0], "U1", "x", "")
					c.derived(refs[0])
				}
				batchesBefore, before, _ := h.counts()
				interval := time.Second / time.Duration(test.perS)
				for n := range 3 * test.perS {
					c.post(refs[n%len(refs)], "U1", "x", "")
					c.Must(sleep.For(t.Context(), interval))
					if _, changes, _ := h.counts(); time.Duration(n-(changes-before))*interval > test.maxLag {
						t.Fatalf("history has %d of %d posts, which is more than %v behind", changes-before, n, test.maxLag)
					}
				}
				batches, changes, largestWrite := h.counts()
				if changes-before < test.minPerChannel*(batches-batchesBefore) || largestWrite > 300 {
					t.Errorf("%d changes in %d batches, and up to %d in one write", changes-before, batches-batchesBefore, largestWrite)
				}
			})
		})
	}
}

func TestDerive_WritesAnImportInShortWrites(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	h := &measuredHistory{Store: c.history}
	c.start("cs-1", func(_ *channel.Config, d *channel.Deps) { d.History = h })
	ref := c.importing(1)
	_, err := c.Servers.Import(c.ctx(), channel.Import{Channel: ref, Messages: old(c, 0, 2000)})
	c.Must(err)
	c.derived(ref)
	if _, changes, largestWrite := h.counts(); changes < 2000 || largestWrite > 256 {
		t.Errorf("%d changes, and up to %d in one write; commits wait for each write", changes, largestWrite)
	}
}
