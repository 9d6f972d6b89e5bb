package channel

import (
	"strconv"
	"testing"
	"time"

	"parley/cell/change"
	"parley/cell/history"
	"parley/internal/topology"
)

// TestTail_ShrinkReleasesEvictedEntries checks that shrink releases evicted entries, still
// recognizes their keys, and retains entries that are not derived yet.
func TestTail_ShrinkReleasesEvictedEntries(t *testing.T) {
	t.Parallel()
	const all = 100
	now := time.Now()
	for derived, stay := range map[topology.Rev]int{all: tailKeepMin, all - 3: tailKeepMin, all / 2: all / 2} {
		made := newTail(history.Checkpoint{})
		for i := range all {
			made.add(entry{Change: change.Change{
				Rev: topology.Rev(i + 1), Seq: topology.Seq(i + 1), HeadSeq: topology.Seq(i + 1),
				Kind: change.Message, TS: now.UnixMicro(), Author: "U1", ClientMsgID: strconv.Itoa(i), Text: "text",
			}})
		}
		made.applied = derived
		made.shrink()
		if n := len(made.entries); n != stay || cap(made.entries) > 2*stay || len(made.keys) != stay || made.at(all) == nil {
			t.Errorf("%d derived: %d entries, capacity %d, %d keys; want %d", derived, n, cap(made.entries), len(made.keys), stay)
		}
		if made.past.isNew(keyID{"U1", "0"}, now) || !made.past.isNew(keyID{"U1", "other"}, now) {
			t.Errorf("%d derived: an evicted key is reported as new, or a new key as known", derived)
		}
	}
}
