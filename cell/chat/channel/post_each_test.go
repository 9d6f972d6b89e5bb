package channel_test

import (
	"bytes"
	"context"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/internal/problem"
	"parley/internal/topology"
)

// postsTo returns one post for each channel.
func postsTo(refs ...topology.ChannelRef) (ps []channel.Post) {
	for _, ref := range refs {
		ps = append(ps, channel.Post{Channel: ref, Author: "U1", Text: "for " + string(ref.Channel), Key: "k"})
	}
	return ps
}

// beginPostEach returns the results as they are reported. The channel is closed when the call has returned.
func (c *cell) beginPostEach(ps []channel.Post) (*pending, <-chan channel.IndexedResult) {
	results := make(chan channel.IndexedResult, 2*len(ps))
	return c.begin(func(ctx context.Context) (change.Change, error) {
		defer close(results)
		c.Servers.PostEach(ctx, ps, func(rs []channel.IndexedResult) {
			for _, r := range rs {
				results <- r
			}
		})
		return change.Change{}, nil
	}), results
}

// wantFirstMessages checks that n more results arrive, each for another post, and that those that are not refused
// are their channel's first message.
func wantFirstMessages(t *testing.T, ps []channel.Post, results <-chan channel.IndexedResult, n int, refused map[int]problem.Kind) {
	t.Helper()
	seen := map[int]bool{}
	for r := range results {
		if kind, ok := refused[r.Index]; ok {
			wantKind(t, r.Err, kind)
		} else if r.Err != nil || r.Change.Seq != 1 || r.Change.Text != ps[r.Index].Text {
			t.Errorf("post %d: got seq %d with %q, %v", r.Index, r.Change.Seq, r.Change.Text, r.Err)
		}
		if seen[r.Index] {
			t.Errorf("post %d has two results", r.Index)
		}
		seen[r.Index] = true
	}
	if len(seen) != n {
		t.Errorf("%d posts have a result, want %d", len(seen), n)
	}
}

func TestPostEach_ReportsEveryPostOnce(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.start("cs-1")
	c.start("cs-2")
	var refs []topology.ChannelRef
	for n := range 40 {
		refs = append(refs, c.channel(n+1, "U1"))
	}
	ps := postsTo(refs...)
	ps[0].Text, ps[7].Author = " ", "U2"
	for range 2 { // a retry returns the same messages
		_, results := c.beginPostEach(ps)
		wantFirstMessages(t, ps, results, len(ps), map[int]problem.Kind{0: problem.Invalid, 7: problem.Denied})
	}
}

func TestPostEach_NeedsNoGoroutinePerPost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCell(t)
		log := &slowLog{Store: c.log}
		c.start("cs-1", func(_ *channel.Config, d *channel.Deps) { d.Log = log })
		ps := postsTo(c.inShard(place, 0, 50)...)
		log.appends.close()
		_, results := c.beginPostEach(ps)
		synctest.Wait()
		var stacks bytes.Buffer
		c.Must(pprof.Lookup("goroutine").WriteTo(&stacks, 2))
		log.appends.open()
		if n := strings.Count(stacks.String(), "channel.(*postGroup)."); n != 1 {
			t.Errorf("while 50 posts wait for their commit, %d stack frames belong to their group, want 1", n)
		}
		wantFirstMessages(t, ps, results, len(ps), nil)
	})
}

// slowWorkspace is a directory that blocks the lookups of one workspace.
type slowWorkspace struct {
	channel.Directory

	lookups gate
}

func (d *slowWorkspace) Open(ctx context.Context, p topology.Place, fresh bool) (bool, error) {
	if p == place {
		d.lookups.pass()
	}
	return d.Directory.Open(ctx, p, fresh)
}

func TestPostEach_SlowLookupsDelayNoOtherPost(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	dir := &slowWorkspace{Directory: c.dir}
	c.start("cs-1", func(_ *channel.Config, d *channel.Deps) { d.Directory = dir })
	ps := postsTo(append(c.inShard(place, 0, 20), c.inShard(otherPlace, 0, 1)...)...)
	dir.lookups.close()
	_, results := c.beginPostEach(ps)
	if r := <-results; r.Index != 20 || r.Err != nil {
		t.Errorf("the first result is %+v", r)
	}
	dir.lookups.open()
	wantFirstMessages(t, ps, results, 20, nil)
}

func TestPostEach_WithAStalledStandby(t *testing.T) {
	t.Parallel()
	both := func(k problem.Kind) map[int]problem.Kind { return map[int]problem.Kind{0: k, 1: k} }
	for name, test := range map[string]struct {
		end  func(*cell, *fakeStandby, *running, *pending)
		want map[int]problem.Kind
	}{
		"recovery":  {end: func(_ *cell, f *fakeStandby, _ *running, _ *pending) { f.set(place, healthy) }},
		"timeout":   {func(_ *cell, _ *fakeStandby, _ *running, call *pending) { call.cancel() }, both(problem.Unknown)},
		"promotion": {func(_ *cell, f *fakeStandby, _ *running, _ *pending) { f.set(place, promoted) }, both(problem.Moved)},
		"takeover": {end: func(c *cell, f *fakeStandby, first *running, _ *pending) {
			first.kill()
			c.start("cs-2", f.attach)
			f.set(place, healthy)
		}},
		"handover": {end: func(c *cell, f *fakeStandby, _ *running, _ *pending) {
			c.start("cs-2", f.attach)
			f.set(place, healthy)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, f, first := withStandby(t)
			ps := postsTo(c.channel(1, "U1"), c.channel(2, "U1"), c.inShard(otherPlace, 0, 1)[0])
			f.set(place, stalled)
			call, results := c.beginPostEach(ps)
			if r := <-results; r.Index != 2 || r.Err != nil {
				t.Errorf("the first result is %+v, want that of the other workspace", r)
			}
			f.awaitBlocked(c, 2)
			test.end(c, f, first, call)
			wantFirstMessages(t, ps, results, 2, test.want)
		})
	}
}

func TestPostEach_FailsOverFromAHungServer(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	log := &slowLog{Store: c.log}
	c.start("cs-1", func(_ *channel.Config, d *channel.Deps) { d.Log = log })
	ps := postsTo(c.inShard(place, 0, 3)...)
	blocked := log.appends.close()
	defer log.appends.open()
	_, results := c.beginPostEach(ps)
	<-blocked
	next := &elsewhere{id: "next"}
	c.Servers.Join(next)
	c.Servers.Holds(next, held{0: 1000})
	n := 0
	for r := range results {
		if n++; r.Err != nil || r.Change.Author != "next" {
			t.Errorf("post %d was answered by %q: %v", r.Index, r.Change.Author, r.Err)
		}
	}
	if n != len(ps) {
		t.Errorf("%d results for %d posts", n, len(ps))
	}
}
