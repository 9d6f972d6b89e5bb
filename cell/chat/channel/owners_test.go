package channel_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func (c *cell) load(refs []topology.ChannelRef, writers int) *celltest.Load {
	return (&celltest.Load{TB: c.t, Servers: c.Servers, Channels: refs, MayRefuse: true}).Start(writers)
}

// endLoad ends the load and checks invariant 6: subscribers received only logged changes.
func (c *cell) endLoad(l *celltest.Load, heard *listener) {
	c.t.Helper()
	l.End()
	for _, ref := range l.Channels {
		log := c.logOf(ref)
		for _, ev := range heard.of(ref.Channel) {
			if ev.From > topology.Rev(len(log)) || string(log[ev.From-1].Payload) != string(ev.Payload) {
				c.t.Errorf("%s: the event for rev %d differs from the log", ref.Channel, ev.From)
			}
		}
	}
}

func (c *cell) channels(n int) []topology.ChannelRef {
	refs := make([]topology.ChannelRef, n)
	for i := range refs {
		refs[i] = c.channel(i+1, "U1")
	}
	return refs
}

func owned(s *running, refs []topology.ChannelRef) int {
	hs, err := s.Heads(context.Background(), refs)
	if err != nil {
		return -1
	}
	n := 0
	for _, h := range hs {
		if h.Owned {
			n++
		}
	}
	return n
}

func TestOwners_ShareTheShardsAndKeepTheOrder(t *testing.T) {
	c := newCell(t)
	a := c.start("cs-1")
	refs := c.channels(24)
	heard := c.follow(refs...)
	l := c.load(refs, 16)
	l.More(50)
	b := c.start("cs-2")
	testutil.Eventually(t, "both servers own channels", func() bool {
		x, y := owned(a, refs), owned(b, refs)
		return x > 0 && y > 0 && x+y == len(refs)
	})
	l.More(200)
	c.endLoad(l, heard)
}

func TestOwners_OneKilledUnderLoad(t *testing.T) {
	c := newCell(t)
	c.start("cs-1")
	b := c.start("cs-2")
	refs := c.channels(24)
	testutil.Eventually(t, "the second server owns channels", func() bool { return owned(b, refs) > 0 })
	heard := c.follow(refs...)
	l := c.load(refs, 16)
	for i := range 3 {
		l.More(100)
		b.kill()
		l.More(100)
		b = c.start(topology.ServerID(fmt.Sprintf("cs-2-%d", i)))
	}
	l.More(100)
	c.endLoad(l, heard)
	for _, ref := range refs {
		c.derived(ref)
	}
}

// Two servers each consider themselves the only live one and repeatedly take over each other's
// shards on a flaky store. This affects latency but not correctness.
func TestOwners_Invariant5_ConflictingOwnersAreSafe(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	flaky := &flakyLog{Store: c.log}
	alone := func(id topology.ServerID) *running {
		return c.start(id, func(cfg *channel.Config, d *channel.Deps) {
			cfg.OwnershipEvery = 50 * time.Millisecond
			d.Log = flaky
			d.Live = func() []topology.ServerID { return []topology.ServerID{id} }
		})
	}
	alone("cs-1")
	refs := c.channels(12)
	heard := c.follow(refs...)
	l := c.load(refs, 8)
	l.More(50)
	alone("cs-2")
	l.More(300)
	flaky.calm.Store(true)
	c.endLoad(l, heard)
	for _, ref := range refs {
		c.derived(ref)
		wantRevs(t, c.emitted(ref), int(c.head(ref).Rev))
	}
}

func TestOwners_DrainHandsOver(t *testing.T) {
	c := newCell(t)
	a := c.start("cs-1")
	refs := c.channels(24)
	c.start("cs-2")
	testutil.Eventually(t, "the servers share the channels", func() bool { n := owned(a, refs); return n > 0 && n < len(refs) })
	heard := c.follow(refs...)
	l := c.load(refs, 8)
	l.More(100)
	if err := a.Drain(c.ctx()); err != nil {
		t.Fatal(err)
	}
	l.More(100)
	if n := owned(a, refs); n != 0 {
		t.Errorf("the drained server still has %d channels", n)
	}
	a.kill()
	l.More(100)
	c.endLoad(l, heard)
}

func TestOwners_AnEvacuatedServerOwnsShardsOnlyIfItIsTheLast(t *testing.T) {
	c := newCell(t)
	a := c.start("cs-1")
	refs := c.channels(24)
	b := c.start("cs-2")
	heard := c.follow(refs...)
	l := c.load(refs, 8)
	a.SetEvacuated(true)
	testutil.Eventually(t, "the other server has all channels", func() bool { return owned(b, refs) == len(refs) })
	a.SetEvacuated(false)
	testutil.Eventually(t, "the servers share the channels", func() bool { return owned(a, refs) > 0 })
	a.SetEvacuated(true)
	l.More(100)
	b.kill()
	testutil.Eventually(t, "the evacuated server has all channels", func() bool { return owned(a, refs) == len(refs) })
	l.More(100)
	c.endLoad(l, heard)
}

// mindful is a directory whose cache reports every workspace as open.
type mindful struct{ channel.Directory }

func (d mindful) Open(ctx context.Context, p topology.Place, fresh bool) (bool, error) {
	if !fresh {
		return true, nil
	}
	return d.Directory.Open(ctx, p, fresh)
}

// A server that acquires a shard after a workspace was closed must see it as closed.
func TestOwners_NewOwnerRereadsTheWorkspaceState(t *testing.T) {
	c := newCell(t)
	remembers := func(_ *channel.Config, deps *channel.Deps) { deps.Directory = mindful{c.dir} }
	a := c.start("cs-1", remembers)
	refs := c.channels(24)
	b := c.start("cs-2", remembers)
	testutil.Eventually(t, "the servers share the channels", func() bool { n := owned(a, refs); return n > 0 && n < len(refs) })
	mine := refs[slices.IndexFunc(refs, func(ref topology.ChannelRef) bool { // skip channels with a pending handover
		id, _ := channel.AssignedOwner(ref.Shard(), []topology.ServerID{"cs-1", "cs-2"})
		return id == "cs-1"
	})]
	post := channel.Post{Channel: mine, Author: "U1", Text: "hello"}
	if _, err := a.Post(c.ctx(), post); err != nil {
		t.Fatal(err)
	}
	c.dir.close(place)
	if _, err := a.Post(c.ctx(), post); err != nil {
		t.Errorf("a post bypassed the workspace cache: %v", err)
	}
	if err := b.Drain(c.ctx()); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the first server owns all channels again", func() bool { return owned(a, refs) == len(refs) })
	_, err := a.Post(c.ctx(), post)
	wantKind(t, err, problem.Moved)
}

func TestOwners_DrainOfTheLastServerReturns(t *testing.T) {
	c := newCell(t)
	a := c.start("cs-1")
	ref := c.channel(1, "U1")
	if err := a.Drain(c.ctx()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := c.Servers.Post(ctx, channel.Post{Channel: ref, Author: "U1", Text: "x"})
	wantKind(t, err, problem.Unavailable)
}

func TestOwners_RestartLosesNothing(t *testing.T) {
	c := newCell(t)
	a := c.start("cs-1")
	ref := c.channel(1, "U1")
	c.history.down.Store(true) // forces recovery from the log alone
	root := c.post(ref, "U1", "first", "k1")
	rep := c.reply(ref, root.ID, "reply")
	before := c.logOf(ref)
	a.kill()
	c.start("cs-1")
	if diff := cmp.Diff(before, c.logOf(ref)); diff != "" {
		t.Errorf("after the restart: %s", diff)
	}
	if again := c.post(ref, "U1", "first", "k1"); again.ID != root.ID {
		t.Errorf("the repeated post became %s, not %s", again.ID, root.ID)
	}
	if next := c.reply(ref, root.ID, "next"); next.Seq != rep.Seq+1 {
		t.Errorf("the next reply is number %d", next.Seq)
	}
	c.history.down.Store(false)
	c.derived(ref)
}

// The old owner hangs in a write while another server takes over its shards. The write counts only
// if the new owner recovered it, and the old owner publishes nothing.
func TestOwners_Invariant5_PausedOwnerIsFenced(t *testing.T) {
	c := newCell(t)
	slow := &slowLog{Store: c.log}
	live := atomic.Pointer[[]topology.ServerID]{}
	live.Store(&[]topology.ServerID{"old"})
	hint := func(d *channel.Deps) { d.Live = func() []topology.ServerID { return *live.Load() } }
	old := c.start("old", func(_ *channel.Config, d *channel.Deps) { d.Log = slow; d.Peers = nil; hint(d) })
	c.Servers.Add(old.Server)
	ref := c.channel(1, "U1")
	heard := c.follow(ref)
	c.post(ref, "U1", "before", "k0")

	came := slow.appends.close()
	direct := make(chan error, 1)
	go func() {
		_, err := old.Post(context.Background(), channel.Post{Channel: ref, Author: "U1", Text: "late", Key: "late"})
		direct <- err
	}()
	<-came
	live.Store(&[]topology.ServerID{"new"})
	fresh := c.start("new", func(_ *channel.Config, d *channel.Deps) { hint(d) })
	testutil.Eventually(t, "the new owner has the channel", func() bool { return owned(fresh, []topology.ChannelRef{ref}) == 1 })
	during, err := fresh.Post(c.ctx(), channel.Post{Channel: ref, Author: "U1", Text: "during", Key: "k1"})
	if err != nil {
		t.Fatal(err)
	}
	slow.appends.open()
	if err := <-direct; !problem.Is(err, problem.Unknown) && !problem.Is(err, problem.NotOwner) {
		t.Errorf("the fenced owner returned %v", err)
	}
	if during.Rev != 3 {
		t.Errorf("the new owner's first rev is %d", during.Rev)
	}
	// The retry resolves the outcome. Here, the first attempt was not applied.
	again := c.post(ref, "U1", "late", "late")
	if again.Rev != 4 {
		t.Errorf("the retry is rev %d", again.Rev)
	}
	log := c.logOf(ref)
	testutil.Eventually(t, "all events are delivered", func() bool { return len(heard.of(ref.Channel)) == 3 })
	for _, e := range heard.of(ref.Channel) {
		if string(e.Payload) != string(log[e.From-1].Payload) {
			t.Errorf("rev %d was published as %s", e.From, e.Payload)
		}
	}
}

// The old owner's write is applied, but the response is lost. The new owner recovers the post and
// returns it on retry.
func TestOwners_Invariant6_RetryOnANewOwnerReturnsTheSamePost(t *testing.T) {
	c := newCell(t)
	a := c.start("cs-1")
	ref := c.channel(1, "U1")
	c.history.down.Store(true)
	want := c.post(ref, "U1", "x", "key")
	root := c.post(ref, "U1", "y", "root")
	a.kill()
	c.start("cs-2")
	if got := c.post(ref, "U1", "x", "key"); got.ID != want.ID {
		t.Errorf("the retry became %s, not %s", got.ID, want.ID)
	}
	_, err := c.Servers.Post(c.ctx(), channel.Post{Channel: ref, Author: "U1", Text: "z", Key: "key"})
	wantKind(t, err, problem.Conflict)
	if r := c.reply(ref, root.ID, "r"); r.Seq != 1 {
		t.Errorf("the first reply is number %d", r.Seq)
	}
	c.history.down.Store(false)
	c.derived(ref)
	if got := c.post(ref, "U1", "x", "key"); got.ID != want.ID {
		t.Errorf("the retry became %s, not %s", got.ID, want.ID)
	}
}

// The old owner is not notified and does not write, so reads must trigger its fence check.
func TestOwners_ReadersDoNotTrustADeposedOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCell(t)
		counted := &countedLog{Store: c.log}
		live := func(id topology.ServerID) func(*channel.Config, *channel.Deps) {
			return func(cfg *channel.Config, d *channel.Deps) {
				cfg.OwnershipEvery = 5 * time.Second // so that only reads check the fence
				d.Live = func() []topology.ServerID { return []topology.ServerID{id} }
				d.Peers = nil
			}
		}
		old := c.start("old", live("old"), func(_ *channel.Config, d *channel.Deps) { d.Log = counted })
		ref := topology.ChannelRef{Place: place, Channel: "C1"}
		c.dir.put(ref, channel.Info{Number: 1}, "U1")
		if _, err := old.Member(c.ctx(), channel.Member{Channel: ref, Kind: change.Created, Author: "U1"}); err != nil {
			t.Fatal(err)
		}
		looks := counted.fences.Load()
		began := time.Now()
		c.start("new", live("new"))
		testutil.Eventually(t, "the old owner detects the takeover", func() bool { return owned(old, []topology.ChannelRef{ref}) == 0 })
		if took := time.Since(began); took > 3*time.Second || counted.fences.Load() == looks {
			t.Errorf("detection took %v and %d fence reads", took, counted.fences.Load()-looks)
		}
	})
}

// A write is applied, but its responses are lost until the commit times out. The server steps down,
// and the retry finds the post.
func TestOwners_Invariant6_RetryFindsAPostWhoseResponseWasLost(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	lossy := &lossyLog{Store: c.log}
	a := c.start("cs-1", func(cfg *channel.Config, d *channel.Deps) { cfg.CommitMax, d.Log = time.Second, lossy })
	ref := c.channel(1, "U1")
	lossy.lossy.Store(true)
	_, err := a.Post(c.ctx(), channel.Post{Channel: ref, Author: "U1", Text: "x"})
	wantKind(t, err, problem.Unknown)
	done := make(chan change.Change, 1)
	go func() {
		m, err := c.Servers.Post(context.Background(), channel.Post{Channel: ref, Author: "U1", Text: "y", Key: "key"})
		if err != nil {
			t.Error(err)
		}
		done <- m
	}()
	testutil.Eventually(t, "the second post is written", func() bool { return len(c.logOf(ref)) == 3 })
	lossy.lossy.Store(false)
	m := <-done
	log := c.logOf(ref)
	if m.Rev != 3 || len(log) != 3 || log[1].Text != "x" || log[2].ID != m.ID {
		t.Errorf("the retry gave %+v; the log has %d changes", m, len(log))
	}
}

func TestCluster_WaitsForAnOwner(t *testing.T) {
	c := newCell(t)
	ref := topology.ChannelRef{Place: place, Channel: "C1"}
	c.dir.put(ref, channel.Info{Number: 1}, "U1")
	done := make(chan error, 1)
	ctx := c.ctx()
	go func() {
		_, err := c.Servers.Member(ctx, channel.Member{Channel: ref, Kind: change.Created, Author: "U1", Key: "create"})
		done <- err
	}()
	c.start("cs-1")
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	_, err := channel.NewCluster(channel.ClusterConfig{}).Heads(short, []topology.ChannelRef{ref})
	wantKind(t, err, problem.Unavailable)
}
