package retention_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"parley/cell/celltest/migrated"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/previews"
	"parley/cell/feature/retention"
	"parley/cell/job/background"
	"parley/cell/job/pace"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const day = 24 * time.Hour

var place = topology.Place{Workspace: "W1", Generation: 1}

// fixture has a real directory and simulated channels. Each channel starts with ten messages, from
// noon of each of the last ten days. Every message has one file of 100 bytes.
type fixture struct {
	t     *testing.T
	dir   *movingDirectory
	cache *directory.Cache

	mu       sync.Mutex
	messages map[topology.ChannelID][]int64 // timestamps, oldest first
	files    map[topology.ChannelID][]int64
	bounds   map[topology.ChannelID]change.Bound
	broken   map[string]bool // "messages" or "files", followed by a channel ID
	latency  time.Duration
	jobs     *background.Registry
	calls    atomic.Int64
}

// movingDirectory can report the workspace as the target copy of a move.
type movingDirectory struct {
	*directory.Directory
	copying atomic.Bool
}

func (d *movingDirectory) Workspace(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error) {
	w, err := d.Directory.Workspace(ctx, ws)
	if d.copying.Load() {
		w.State = directory.StateCopy
	}
	return w, err
}

func newFixture(t *testing.T, channels ...topology.ChannelID) *fixture {
	t.Helper()
	dir := migrated.Open(t, time.Now)
	f := &fixture{t: t, dir: &movingDirectory{Directory: dir}, messages: map[topology.ChannelID][]int64{}, bounds: map[topology.ChannelID]change.Bound{}}
	f.check(dir.PutWorkspace(t.Context(), directory.Workspace{ID: "W1", Epoch: 1, Generation: 1, State: directory.StateOpen}))
	for i, id := range channels {
		_, _, err := dir.CreateChannel(t.Context(), place, directory.Channel{ID: id, Name: fmt.Sprint("channel-", i)}, nil)
		f.check(err)
		for age := 10; age > 0; age-- {
			f.messages[id] = append(f.messages[id], time.Now().Truncate(day).Add(day/2-time.Duration(age)*day).UnixMicro())
		}
	}
	f.files, f.cache = maps.Clone(f.messages), directory.NewCache(dir, directory.CacheConfig{})
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	testutil.Must(f.t, err)
}

func (f *fixture) service(process string) *retention.Service {
	return retention.New(retention.Deps{
		Process: process, Directory: f.dir, Channels: f, Files: fileStore{f}, Now: time.Now, Log: slog.New(slog.DiscardHandler), Jobs: f.jobs,
		DeletePreviews: func(ctx context.Context, ch topology.ChannelRef, before int64) error {
			return previews.DeleteCachedBefore(ctx, f.cache, ch, before)
		},
	})
}

func (f *fixture) run(process string) (s *retention.Service, stop func()) {
	s = f.service(process)
	return s, testutil.Run(f.t, s.Run)
}

func (f *fixture) set(s *retention.Service, ch topology.ChannelID, days *int) {
	f.t.Helper()
	_, err := s.Set(f.t.Context(), place, ch, days)
	f.check(err)
}

func (f *fixture) fail(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.broken = map[string]bool{}
	for _, name := range names {
		f.broken[name] = true
	}
}

func older(ts []int64, before int64) (n int) {
	for n < len(ts) && ts[n] < before {
		n++
	}
	return n
}

// Expire removes at most two messages per call.
func (f *fixture) Expire(_ context.Context, e channel.Expiration) (channel.Expired, error) {
	<-time.After(f.latency)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls.Add(1)
	id := e.Channel.Channel
	if f.broken["messages"+string(id)] {
		return channel.Expired{}, problem.New(problem.Unavailable, "injected failure")
	}
	due := older(f.messages[id], e.Before)
	if e.DryRun {
		return channel.Expired{Messages: int64(due)}, nil
	}
	n := min(due, 2)
	if n > 0 {
		f.bounds[id] = change.Bound{Rev: 1, TS: f.messages[id][n-1]}
		f.messages[id] = f.messages[id][n:]
	}
	return channel.Expired{Messages: int64(n), More: n < due, Bound: f.bounds[id]}, nil
}

type fileStore struct{ *fixture }

func (f fileStore) Expire(_ context.Context, ch topology.ChannelRef, before int64, dryRun bool) (files, bytes int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken["files"+string(ch.Channel)] {
		return 0, 0, problem.New(problem.Unavailable, "injected failure")
	}
	n := older(f.files[ch.Channel], before)
	if !dryRun {
		f.files[ch.Channel] = f.files[ch.Channel][n:]
	}
	return int64(n), int64(100 * n), nil
}

// remaining maps a channel to its numbers of messages and files.
type remaining map[topology.ChannelID][2]int

func (f *fixture) expectAfter(d time.Duration, want remaining) {
	f.t.Helper()
	<-time.After(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	got := remaining{}
	for id := range f.messages {
		got[id] = [2]int{len(f.messages[id]), len(f.files[id])}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Fatalf("remaining messages and files (-want +got):\n%s", diff)
	}
}

func TestSweep_AppliesEachChannelsPeriodOnceADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "Cinherits", "Cforever", "Cshort")
		s, _ := f.run("")
		f.expectAfter(time.Hour, remaining{"Cinherits": {10, 10}, "Cforever": {10, 10}, "Cshort": {10, 10}})
		f.set(s, "Cforever", new(0))
		f.set(s, "Cshort", new(2))
		f.expectAfter(time.Second, remaining{"Cinherits": {10, 10}, "Cforever": {10, 10}, "Cshort": {2, 2}})
		f.set(s, "", new(7))
		want := remaining{"Cinherits": {7, 7}, "Cforever": {10, 10}, "Cshort": {2, 2}}
		f.expectAfter(time.Second, want)

		calls := f.calls.Load()
		f.expectAfter(22*time.Hour, want)
		if more := f.calls.Load() - calls; more != 0 {
			t.Errorf("%d more calls on the same day, want none", more)
		}
		f.expectAfter(2*time.Hour, remaining{"Cinherits": {6, 6}, "Cforever": {10, 10}, "Cshort": {1, 1}})
		f.set(s, "Cforever", nil)
		f.expectAfter(time.Second, remaining{"Cinherits": {6, 6}, "Cforever": {6, 6}, "Cshort": {1, 1}})
	})
}

func TestSweep_RetriesFailuresWithoutBlockingOtherChannels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "C1", "C2", "C3")
		f.jobs = background.NewRegistry(pace.New(nil))
		f.fail("messagesC1", "filesC2")
		s, _ := f.run("")
		f.set(s, "", new(8))
		f.expectAfter(time.Second, remaining{"C1": {10, 10}, "C2": {8, 10}, "C3": {8, 8}})
		if state := f.jobs.States()[0]; state.Name != "retention" || state.Failures == 0 {
			t.Errorf("state during the failure: %+v", state)
		}
		f.fail()
		f.expectAfter(time.Minute, remaining{"C1": {8, 8}, "C2": {8, 8}, "C3": {8, 8}})
		if state := f.jobs.States()[0]; state.Failures != 0 {
			t.Errorf("state after the retry: %+v", state)
		}
	})
}

func TestSweep_DeletesFilesThatARevertedPeriodLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "C1")
		f.fail("filesC1")
		s, _ := f.run("")
		f.set(s, "C1", new(8))
		f.expectAfter(time.Second, remaining{"C1": {8, 10}})
		f.set(s, "C1", nil)
		f.fail()
		f.expectAfter(time.Minute, remaining{"C1": {8, 8}})
	})
}

func TestSweep_StopsWhenThePeriodIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "C1", "C2")
		f.latency = time.Second
		s, _ := f.run("")
		f.set(s, "", new(1))
		f.expectAfter(1500*time.Millisecond, remaining{"C1": {8, 8}, "C2": {10, 10}})
		f.set(s, "", new(100))
		f.expectAfter(time.Hour, remaining{"C1": {6, 6}, "C2": {10, 10}}) // the batch in progress finishes
	})
}

func TestSweep_PausesOnlyWhileTheProcessIsBusy(t *testing.T) {
	for delay, left := range map[time.Duration]int{0: 2, 20 * time.Millisecond: 6} {
		synctest.Test(t, func(t *testing.T) {
			f, pacer := newFixture(t, "C1"), pace.New(nil)
			f.latency, f.jobs = time.Second, background.NewRegistry(pacer)
			pacer.Begin()
			pacer.Monitor().RecordDelay(delay, time.Now())
			s, _ := f.run("")
			f.set(s, "", new(1))
			f.expectAfter(4500*time.Millisecond, remaining{"C1": {left, left}})
		})
	}
}

func TestSweep_WaitsUntilTheCellServesTheWorkspace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "C1")
		f.set(f.service(""), "", new(1))
		f.dir.copying.Store(true)
		f.run("")
		f.expectAfter(time.Hour, remaining{"C1": {10, 10}})
		f.dir.copying.Store(false)
		f.expectAfter(2*time.Minute, remaining{"C1": {1, 1}})
	})
}

func TestSweep_AnotherProcessTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "C1")
		f.latency = time.Second
		first, stop := f.run("first")
		f.set(first, "", new(1))
		f.expectAfter(1500*time.Millisecond, remaining{"C1": {8, 8}})
		stop()
		f.run("second")
		f.expectAfter(time.Minute, remaining{"C1": {6, 6}}) // the batch in progress has finished
		f.expectAfter(4*time.Minute, remaining{"C1": {1, 1}})
	})
}

func TestPreview_PagesAddUpAndChangeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const channels = 40
		ids, untouched := []topology.ChannelID{"Cown"}, remaining{"Cown": {10, 10}}
		for i := range channels {
			id := topology.ChannelID(fmt.Sprint("C", i))
			ids, untouched[id] = append(ids, id), untouched["Cown"]
		}
		f := newFixture(t, ids...)
		f.latency = time.Second
		s := f.service("")
		f.set(s, "Cown", new(0))
		var sum chat.RetentionResult
		pages := 0
		for more := true; more; pages++ {
			page, err := s.Preview(t.Context(), place, "", new(7), topology.ChannelID(sum.Next))
			f.check(err)
			sum.Channels, sum.Messages, sum.FileBytes = sum.Channels+page.Channels, sum.Messages+page.Messages, sum.FileBytes+page.FileBytes
			sum.Next, more = page.Next, page.Next != ""
		}
		if want := (chat.RetentionResult{Channels: channels, Messages: 3 * channels, FileBytes: 300 * channels}); sum != want || pages != 3 {
			t.Errorf("got %+v in %d pages, want %+v in 3", sum, pages, want)
		}
		f.run("")
		f.expectAfter(time.Hour, untouched)
	})
}

func TestSet_RejectsBadInput(t *testing.T) {
	s := newFixture(t).service("")
	for _, days := range []int{-1, chat.RetentionDaysMax + 1} {
		if _, err := s.Set(t.Context(), place, "", &days); !problem.Is(err, problem.Invalid) {
			t.Errorf("%d days: got %v, want an invalid field", days, err)
		}
	}
	if _, err := s.Set(t.Context(), place, "Cmissing", new(1)); !problem.Is(err, problem.NotFound) {
		t.Errorf("unknown channel: got %v, want not found", err)
	}
}

func TestSweep_DeletesThePreviewsOfExpiredMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ch := newFixture(t, "C1"), topology.ChannelRef{Place: place, Channel: "C1"}
		for id, posted := range map[string]int64{"expired": f.messages["C1"][1], "kept": f.messages["C1"][2]} {
			f.check(previews.PutCached(t.Context(), f.cache, ch, previews.Cached{Message: "M1", ID: id, Posted: posted, Until: time.Now().Add(day).UnixMicro()}, 10))
		}
		s, _ := f.run("")
		f.set(s, "C1", new(8))
		f.expectAfter(time.Second, remaining{"C1": {8, 8}})
		left, err := previews.LoadCached(t.Context(), f.cache, ch, "M1", time.Now())
		if f.check(err); len(left) != 1 || left["kept"].ID == "" {
			t.Errorf("the remaining previews are %+v", left)
		}
	})
}
