package replica_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/job/pace"
	"parley/cell/store/history"
	"parley/cell/store/msglog"
	"parley/cell/store/presence"
	"parley/cell/store/purge"
	"parley/cell/store/readstate"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

func TestMain(m *testing.M) { testutil.VerifyNoLeaks(m) }

// cell is a test cell that can be the source or the target of a move.
type cell struct {
	*celltest.Cell
	id            topology.CellID
	t             *testing.T
	marks         *replica.Readers
	orders        *replica.Orders
	source        *replica.Source
	addr          string
	oldest        atomic.Uint64 // oldest log rev visible to the target cell
	lost          atomic.Uint64 // seq of messages that history lacks
	asked         atomic.Int32  // number of log requests from other cells
	pacer         *pace.Pacer
	intercept     atomic.Pointer[interceptor]
	restartServer func()                                 // replaces the channel server
	tamper        atomic.Pointer[func(*history.Message)] // modifies messages read from history
	spoil         atomic.Int32                           // number of responses to corrupt
}

func newCell(t *testing.T, ca *celltest.CA, id topology.CellID, alter ...celltest.ServerOption) *cell {
	t.Helper()
	c := &cell{Cell: celltest.New(t, celltest.Config{ID: id}), id: id, t: t, pacer: pace.New(nil)}
	c.marks = replica.NewReaders(c.DB.ReadState())
	var cfg channel.Config
	var deps channel.Deps
	_, stop := c.StartServer(topology.ServerID(id+"-cs"), append(alter, func(c *channel.Config, d *channel.Deps) { cfg, deps = *c, *d })...)
	c.restartServer = func() {
		stop()
		_, stop = c.StartServer(cfg.ID, func(c *channel.Config, d *channel.Deps) { *c, *d = cfg, deps })
	}
	certs := ca.Issue(pki.RoleGateway, id, string(id))
	mux := http.NewServeMux()
	source := &replica.Source{Directory: c.Cache, Channels: c.Servers, Log: lateLog{deps.Log, &c.oldest}, History: lossyHistory{deps.History, &c.lost, &c.tamper}, Marks: noDeadline{c.marks}, Readers: c.marks, Presence: c.Presence, Pacer: c.pacer}
	source.Register(mux)
	c.source = source
	c.addr = celltest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/"+cellapi.CopyLog) {
			c.asked.Add(1)
		}
		if c.spoil.Add(-1) >= 0 {
			w = spoiled{w}
		}
		if serve := c.intercept.Load(); serve != nil {
			(*serve)(w, r, mux)
			return
		}
		mux.ServeHTTP(w, r)
	}), certs.Server(pki.RoleGateway))
	transport := celltest.Transport(t, certs.Client(pki.RoleGateway))
	c.orders = replica.NewOrders(replica.Target{Directory: c.Cache, Channels: c.Servers, Marks: c.marks, Web: transport, Own: source, Log: c.Log}, c.Bus)
	testutil.Run(c.t, c.orders.Run)
	return c
}

// spoiled corrupts the first byte of each write.
type spoiled struct{ http.ResponseWriter }

func (w spoiled) Write(b []byte) (int, error) {
	return w.ResponseWriter.Write(append([]byte{b[0] ^ 1}, b[1:]...))
}

func (w spoiled) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// order sends a move order and retries until it completes.
func (c *cell) order(step string, move topology.Move, alter ...func(*cellapi.MoveOrder)) cellapi.MoveState {
	c.t.Helper()
	o := cellapi.MoveOrder{Move: move, Step: step, Epoch: 1, Owner: "eu-2", Slug: "w", Name: "W"}
	for _, f := range alter {
		f(&o)
	}
	for range 200 { // each call waits a few seconds, and a copy is slow on a busy machine
		s, err := c.orders.Carry(c.t.Context(), "W1", o)
		c.Must(err)
		if s.Copy == nil || s.Copy.Level >= o.Await || s.Copy.Hopeless {
			return s
		}
	}
	c.t.Fatalf("%s did not reach copy level %d", step, o.Await)
	return cellapi.MoveState{}
}

// pair returns a source cell with a workspace, and a target cell.
func pair(t *testing.T, alter ...func(*channel.Config, *channel.Deps)) (from, to *cell, copyTo func(cellapi.CopyLevel) cellapi.CopyProgress) {
	t.Helper()
	ca := celltest.NewCA(t)
	from, to = newCell(t, ca, "eu-1", alter...), newCell(t, ca, "eu-2")
	from.AddWorkspace(here, celltest.Users("ann", "bob")...)
	for i := range 5 {
		_, err := from.Roster.Create(t.Context(), here, directory.Channel{ID: from.channel(i), Name: fmt.Sprint("c", i), CreatedBy: "ann"}, []topology.UserID{"ann", "bob"})
		from.Must(err)
	}
	return from, to, func(level cellapi.CopyLevel) cellapi.CopyProgress {
		t.Helper()
		return *to.order("copy", 7, func(o *cellapi.MoveOrder) {
			o.Owner, o.From, o.Await = "eu-1", []string{"127.0.0.1:1", from.addr}, level
		}).Copy
	}
}

// copyWhole runs a move until the target cell is ready to open the workspace.
func copyWhole(from *cell, copyTo func(cellapi.CopyLevel) cellapi.CopyProgress) {
	from.t.Helper()
	from.order("lend", 7)
	copyTo(cellapi.CopyOnce)
	from.order("closing", 7)
	copyTo(cellapi.CopyClosed)
	from.order("fence", 7)
	copyTo(cellapi.CopyWhole)
}

var here, there = topology.Place{Workspace: "W1", Generation: 1}, topology.Place{Workspace: "W1", Generation: 7}

func (c *cell) channel(i int) topology.ChannelID { return topology.ChannelID(fmt.Sprint("C", i)) }

func (c *cell) post(p topology.Place, i int, text string) change.Change {
	c.t.Helper()
	m, err := c.Servers.Post(c.t.Context(), channel.Post{Channel: topology.ChannelRef{Place: p, Channel: c.channel(i)}, Author: "ann", Text: text, Key: text})
	c.Must(err)
	return m
}

// TestMove copies a workspace while users post, performs the cutover, and checks that the target
// cell has every message.
func TestMove(t *testing.T) {
	t.Parallel()
	from, to, copyTo := pair(t)
	var last [5]change.Change
	say := func(round int) {
		for i := range 100 {
			last[i%5] = from.post(here, i%5, fmt.Sprint(round, " ", i))
		}
	}
	say(1)
	if s := to.order("copy", 7, func(o *cellapi.MoveOrder) { o.Owner, o.From = "eu-1", []string{from.addr} }); s.State != "copy" || s.Copy.Level != 0 {
		t.Errorf("before the source cell grants access: %+v, %+v", s, s.Copy)
	}
	from.order("lend", 7)
	from.spoil.Store(2)
	if p := copyTo(cellapi.CopyOnce); p.Changes == 0 || p.Channels != 5 {
		t.Errorf("progress after the first pass = %+v", p)
	}
	say(2)
	mark := readstate.Position{Seq: last[0].Seq, Message: last[0].ID}
	_, err := from.marks.Put(t.Context(), readstate.User{Place: here, ID: "bob"}, "C0", mark)
	from.Must(err)
	from.order("closing", 7)
	copyTo(cellapi.CopyClosed)
	say(3)
	from.order("fence", 7)
	copyTo(cellapi.CopyWhole)
	opened := func(o *cellapi.MoveOrder) { o.Epoch = 2 }
	to.order("open", 7, opened)
	if s := from.order("moved", 7, opened); s.State != "moved" || s.Owner != "eu-2" {
		t.Errorf("source cell state = %+v", s)
	}
	for i := range 5 {
		all := func(c *cell, p topology.Place) []channel.Event {
			es, err := c.Servers.Changes(t.Context(), topology.ChannelRef{Place: p, Channel: c.channel(i)}, 0, 1000)
			c.Must(err)
			return es
		}
		if diff := cmp.Diff(all(from, here), all(to, there), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("channel %d differs:\n%s", i, diff)
		}
	}
	marks, err := to.DB.ReadState().Marks(t.Context(), readstate.User{Place: there, ID: "bob"})
	if err != nil || marks["C0"] != mark {
		t.Errorf("bob has read %+v, %v", marks, err)
	}
	if again := to.post(there, 4, "3 99"); again.ID != last[4].ID {
		t.Errorf("a retried post has ID %s, want %s", again.ID, last[4].ID)
	}
}

// Each request to a distant cell costs a round trip, which users wait for during cutover. Copying
// must need few requests regardless of the number of changes, even while the source cell is
// throttled.
func TestMove_NeedsFewRoundTrips(t *testing.T) {
	t.Parallel()
	from, _, copyTo := pair(t)
	from.order("lend", 7)
	copyTo(cellapi.CopyOnce)
	for i := range 2000 {
		from.post(here, i%5, fmt.Sprint(strings.Repeat("long ", 20), i))
	}
	from.pacer.Begin()
	from.pacer.Monitor().RecordDelay(time.Second, time.Now())
	from.order("closing", 7)
	copyTo(cellapi.CopyClosed)
	from.order("fence", 7)
	if p := copyTo(cellapi.CopyWhole); p.Changes < 2000 {
		t.Errorf("%d changes were copied", p.Changes)
	}
	if n := from.asked.Load(); n > 10 {
		t.Errorf("%d log requests, want at most 10", n)
	}
}

// TestCompare compares a workspace in the target cell with the copy that the source cell retains.
func TestCompare(t *testing.T) {
	t.Parallel()
	from, to, copyTo := pair(t)
	for i := range 40 {
		from.post(here, i%4, fmt.Sprint("said ", i))
	}
	copyWhole(from, copyTo)
	opened := func(o *cellapi.MoveOrder) { o.Epoch = 2 }
	to.order("open", 7, opened)
	from.order("moved", 7, opened)
	to.post(there, 1, "said since")
	compare := func() cellapi.CopyCompared { return to.compareWith(from, 7) }
	if is := compare(); is != (cellapi.CopyCompared{Done: true, Messages: 40}) {
		t.Errorf("comparison result = %+v", is)
	}
	_, err := to.Roster.Remove(t.Context(), there, to.channel(2), "bob", "ann")
	to.Must(err)
	from.logOf(topology.ChannelRef{Place: here, Channel: from.channel(3)})
	from.oldest.Store(4)
	from.lost.Store(2)
	if is := compare(); !is.Done || !strings.Contains(is.Differs, "messages in channel C0 between rev 1 and 11 do not match: one copy has 10, the other has 9") {
		t.Errorf("with one message missing: %+v", is)
	}
	from.order("drop", 7, opened)
	if is := compare(); is.Differs != "" {
		t.Errorf("after the source cell dropped its copy: %+v", is)
	}
}

// User data that the target cell prefetched before cutover is invalidated when it changes.
func TestMove_InvalidatesPrefetchedUsers(t *testing.T) {
	t.Parallel()
	from, to, copyTo := pair(t)
	_, err := from.Presence.Set(t.Context(), "eu-1-gw", []presence.Change{{Place: here, User: "bob", Status: presence.Online}})
	from.Must(err)
	copyWhole(from, copyTo)
	to.order("open", 7, func(o *cellapi.MoveOrder) { o.Epoch = 2 })
	rows, bob := to.Cache.Fresh(), []topology.UserID{"bob"}
	in := func() (urev topology.URev, channels int) {
		urevs, err := rows.URevs(t.Context(), there, bob)
		to.Must(err)
		ms, err := rows.ChannelsOf(t.Context(), there, "bob")
		to.Must(err)
		return urevs["bob"], len(ms)
	}
	if urev, n := in(); urev != 5 || n != 5 {
		t.Errorf("at first bob is in %d channels, with urev %d", n, urev)
	}
	_, err = to.Roster.Remove(t.Context(), there, to.channel(3), "bob", "ann")
	to.Must(err)
	if urev, n := in(); urev != 6 || n != 4 {
		t.Errorf("after one removal, bob is in %d channels, with urev %d", n, urev)
	}
	if cs, err := rows.UserChanges(t.Context(), there, "bob", 5, 10); err != nil || len(cs) != 1 {
		t.Errorf("UserChanges for bob = %+v, %v", cs, err)
	}
}

// A repeatedly corrupt response fails the pass with a descriptive error, and the next pass
// continues the copy.
func TestMove_RetriesAfterCorruptResponses(t *testing.T) {
	t.Parallel()
	from, to, copyTo := pair(t)
	from.order("lend", 7)
	from.spoil.Store(math.MaxInt32)
	p := copyTo(cellapi.CopyUnder)
	for p.Trouble == "" { // poll until the error appears, however slow the machine is
		p = copyTo(cellapi.CopyUnder)
	}
	from.spoil.Store(0)
	if !strings.Contains(p.Trouble, ": the response was corrupt 3 times") || p.Hopeless {
		t.Errorf("progress = %+v, want a retryable corruption error", p)
	}
	copyTo(cellapi.CopyOnce)
	if s := to.order("drop", 7, func(o *cellapi.MoveOrder) { o.Owner = "eu-1" }); s.State != "moved" || s.Generation != 0 {
		t.Errorf("state after drop = %+v", s)
	}
}

// lateLog simulates logs whose oldest rows have expired.
type lateLog struct {
	msglog.Store
	oldest *atomic.Uint64
}

func (l lateLog) Oldest(ctx context.Context, ch topology.ChannelRef) (topology.Rev, error) {
	oldest, err := l.Store.Oldest(ctx, ch)
	return max(topology.Rev(l.oldest.Load()), oldest), err
}

func (l lateLog) Tail(ctx context.Context, ch topology.ChannelRef, from topology.Rev, limit int) ([]msglog.Row, error) {
	if uint64(from) < l.oldest.Load() {
		return nil, nil
	}
	return l.Store.Tail(ctx, ch, from, limit)
}

// lossyHistory omits one message and modifies others.
type lossyHistory struct {
	history.Store
	seq    *atomic.Uint64
	tamper *atomic.Pointer[func(*history.Message)]
}

func (h lossyHistory) Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error) {
	ms, err := h.Store.Page(ctx, ch, q)
	if tamper := h.tamper.Load(); tamper != nil {
		for i := range ms {
			(*tamper)(&ms[i])
		}
	}
	return slices.DeleteFunc(ms, func(m history.Message) bool { return uint64(m.Seq) == h.seq.Load() }), err
}

// logOf returns a channel's entire log after waiting for history to apply it.
func (c *cell) logOf(ref topology.ChannelRef) (log []change.Change) {
	c.t.Helper()
	rows, err := c.DB.Log().Tail(c.t.Context(), ref, 1, 10_000)
	c.Must(err)
	for _, row := range rows {
		ch, err := change.Decode(row.Blob)
		c.Must(err)
		log = append(log, ch)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for {
		m, err := c.DB.History().Mark(ctx, ref)
		c.Must(err)
		if m.Applied >= topology.Rev(len(log)) {
			return log
		}
		c.Must(sleep.For(ctx, 5*time.Millisecond))
	}
}

// Messages that have expired from the log are copied from history. Other expired changes are not,
// so a client with an older cursor must reload the channel.
func TestMove_CopiesTrimmedMessagesFromHistory(t *testing.T) {
	t.Parallel()
	from, to, copyTo := pair(t)
	ch := topology.ChannelRef{Place: here, Channel: from.channel(1)}
	random := rand.New(rand.NewPCG(1, 2))
	var roots []topology.MessageID
	for i := range 1500 {
		p := channel.Post{Channel: ch, Author: "ann", Text: fmt.Sprint("said long ago ", i)}
		if len(roots) > 0 && random.IntN(2) == 0 {
			p.Root = roots[random.IntN(1+random.IntN(len(roots)))] // early messages get long threads
		}
		m, err := from.Servers.Post(t.Context(), p)
		from.Must(err)
		if p.Root == "" {
			roots = append(roots, m.ID)
		}
		if i%400 == 50 {
			_, err := from.Roster.Remove(t.Context(), here, ch.Channel, "bob", "ann")
			from.Must(err)
			_, err = from.Roster.Add(t.Context(), here, ch.Channel, []topology.UserID{"bob"}, "ann")
			from.Must(err)
		}
	}
	want := from.logOf(ch)
	oldest := topology.Rev(len(want) - 20)
	from.oldest.Store(uint64(oldest))
	from.order("lend", 7)
	if p := copyTo(cellapi.CopyOnce); p.Trouble != "" {
		t.Fatal(p.Trouble)
	}
	copied := topology.ChannelRef{Place: there, Channel: ch.Channel}
	got, forgotten := to.logOf(copied), 0
	if len(got) != len(want) {
		t.Fatalf("%d changes were copied, want %d", len(got), len(want))
	}
	for i, was := range want {
		if now := got[i]; now.Kind == change.Forgotten && was.ID == "" && was.Rev < oldest {
			forgotten++
		} else if diff := cmp.Diff(was, now, cmpopts.IgnoreFields(change.Change{}, "Confirmed")); diff != "" {
			t.Fatalf("rev %d differs:\n%s", was.Rev, diff)
		}
	}
	if forgotten != 9 { // the creation, plus four leaves and four joins by bob
		t.Errorf("%d changes have kind Forgotten, want 9", forgotten)
	}
	if es, err := to.Servers.Changes(t.Context(), copied, 0, 1000); !problem.Is(err, problem.Conflict) {
		t.Errorf("an expired cursor returned %d changes, %v", len(es), err)
	}
	if es, err := to.Servers.Changes(t.Context(), copied, oldest, 1000); err != nil || len(es) != 20 {
		t.Errorf("a recent cursor returned %d changes, %v", len(es), err)
	}
}

// If data is missing from both the log and history, the copy fails permanently and the move must be
// aborted.
func TestMove_FailsPermanentlyOnMissingData(t *testing.T) {
	t.Parallel()
	for why, lose := range map[string]func(from *cell, ref topology.ChannelRef){
		"is missing rev 1": func(from *cell, ref topology.ChannelRef) {
			log, ok := from.DB.Log().(purge.Channels)
			if !ok {
				t.Fatal("the log does not support purging")
			}
			from.Must(log.ForgetChannel(t.Context(), ref))
		},
		"the source cell has lost messages": func(from *cell, _ topology.ChannelRef) {
			from.oldest.Store(3)
			from.lost.Store(1)
		},
	} {
		from, _, copyTo := pair(t)
		from.post(here, 1, "said long ago")
		from.post(here, 1, "said now")
		ref := topology.ChannelRef{Place: here, Channel: from.channel(1)}
		from.logOf(ref)
		lose(from, ref)
		from.order("lend", 7)
		if p := copyTo(cellapi.CopyOnce); !p.Hopeless || !strings.Contains(p.Trouble, why) {
			t.Errorf("progress = %+v, want a permanent failure", p)
		}
	}
}
