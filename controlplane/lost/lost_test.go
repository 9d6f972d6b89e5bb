package lost_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"parley/controlplane/lost"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// logs is a copy of a workspace: the time of each change, or 0 for one that the log no longer retains.
type logs map[topology.ChannelID][]int64

// read responds like a cell, with small pages.
func (l logs) read(_ context.Context, operation string, in cellapi.LostRequest) (out cellapi.LostResponse, err error) {
	switch operation {
	case cellapi.LostHeads:
		for _, ch := range slices.Sorted(maps.Keys(l)) {
			if ch > in.Channel && len(out.Heads) < 3 {
				out.Heads = append(out.Heads, cellapi.CopyHead{Channel: ch, Rev: topology.Rev(len(l[ch]))})
			}
		}
	case cellapi.LostStamps:
		for _, r := range in.Ranges {
			log, ok := l[r.Channel]
			if r.UpTo-r.After > cellapi.LostPage {
				return out, fmt.Errorf("the range %v is too long", r)
			}
			head := topology.Rev(len(log))
			out.Stamps = append(out.Stamps, cellapi.ChannelStamps{Missing: !ok, Head: head, TS: log[min(r.After, head):min(r.UpTo, head)]})
		}
	case cellapi.LostChanges:
		r := in.Ranges[0]
		out.Next = min(r.UpTo, r.After+100)
		for _, ts := range l[r.Channel][r.After:out.Next] {
			if ts != 0 {
				out.Changes = append(out.Changes, cellapi.LostChange{ChannelID: r.Channel, TS: chat.Timestamp(ts)})
			}
		}
	}
	return out, nil
}

func TestExport_EmitsExactlyTheChangesAfterEachFork(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		retained, primary, now := logs{}, logs{}, int64(0)
		write := func(label string) (times []int64) {
			for range rapid.SampledFrom([]int{0, 0, 1, 2, cellapi.LostPage - 1, cellapi.LostPage, cellapi.LostPage + 1, 700}).Draw(t, label) {
				now++
				times = append(times, now)
			}
			return times
		}
		var want, got []cellapi.LostChange
		for i := range rapid.IntRange(0, 8).Draw(t, "channels") {
			ch, common, tail := topology.ChannelID(fmt.Sprint("C", i)), write("common"), write("lost")
			missing := len(common) == 0 && rapid.Bool().Draw(t, "missing")
			if !missing {
				primary[ch] = slices.Concat(common, write("new"))
			}
			retained[ch] = slices.Concat(common, tail)
			clear(retained[ch][:rapid.IntRange(0, len(common)).Draw(t, "trimmed")])
			for _, ts := range tail {
				want = append(want, cellapi.LostChange{ChannelID: ch, TS: chat.Timestamp(ts), ChannelMissing: missing})
			}
		}
		export := lost.Export{Retained: retained.read, Primary: primary.read, Emit: func(changes []cellapi.LostChange, _ int64) error {
			got = append(got, changes...)
			return nil
		}}
		if err := export.Run(context.Background()); err != nil {
			t.Fatal(err)
		}
		same := func(a, b cellapi.LostChange) bool {
			return a.ChannelID == b.ChannelID && a.TS == b.TS && a.ChannelMissing == b.ChannelMissing
		}
		if !slices.EqualFunc(got, want, same) {
			t.Fatalf("the export has %d changes that differ from the %d lost ones", len(got), len(want))
		}
	})
}
