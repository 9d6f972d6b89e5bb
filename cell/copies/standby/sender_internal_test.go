package standby

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/celltest/migrated"
	"parley/cell/change"
	"parley/cell/directory"
	"parley/cell/store/msglog"
	"parley/cell/store/router"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const roundTrip = 80 * time.Millisecond

// primary is a Sender on a real directory, whose standby is a function behind a simulated network.
type primary struct {
	*Sender
	t                 *testing.T
	rows              *directory.Directory
	bus               router.Bus
	version           uint64
	requests, streams atomic.Int32
	batches           atomic.Int32                       // in requests and streams
	outdated          atomic.Bool                        // the standby serves no streams
	endStream         atomic.Pointer[context.CancelFunc] // of the latest one
	// store handles an item in the gateway at addr.
	store func(ctx context.Context, addr string, it item) error
}

// newPrimary returns a primary of workspaces W0 and W1, each with the ready standby 5.
func newPrimary(t *testing.T, store func(ctx context.Context, addr string, it item) error) *primary {
	t.Helper()
	rows := migrated.Open(t, time.Now)
	p := &primary{t: t, rows: rows, bus: router.NewLocal(router.LocalConfig{}), version: 10, store: store}
	p.Sender = p.newSender()
	for _, ws := range []topology.WorkspaceID{"W0", "W1"} {
		testutil.Must(t, rows.PutWorkspace(t.Context(), directory.Workspace{ID: ws, Epoch: 1, Generation: 1, State: directory.StateOpen}))
		p.assign(ws, func(*cellapi.Assignment) {})
	}
	return p
}

// newSender starts the Sender of another process of the cell.
func (p *primary) newSender() *Sender {
	s := NewSender(SenderDeps{
		Directory: directory.NewCache(p.rows, directory.CacheConfig{}), Web: p, Bus: p.bus, Log: slog.New(slog.DiscardHandler),
		Gateways: func(topology.CellID) []string { return []string{"gw-1", "gw-2"} },
	})
	testutil.Run(p.t, s.Run)
	return s
}

// assign stores an assignment as another process would, without updating the Sender's cache.
func (p *primary) assign(ws topology.WorkspaceID, alter func(*cellapi.Assignment)) {
	p.t.Helper()
	p.version++
	a := cellapi.Assignment{
		Workspace: ws, Version: p.version, Primary: "eu-1", Epoch: 1, Generation: 1,
		Standby: cellapi.Standby{ID: 5, Cell: "us-1", Generation: 5, Status: cellapi.StandbyReady},
	}
	alter(&a)
	results, err := p.rows.Assign(p.t.Context(), "eu-1", []cellapi.AssignmentOrder{{Assignment: a}})
	testutil.Must(p.t, err)
	testutil.Must(p.t, results[0].Err)
}

var errHung = problem.New(problem.Unavailable, "the gateway hangs")

// RoundTrip delays the request by a whole round trip. A gateway whose store returns errHung for a
// directory item sends nothing at all.
func (p *primary) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == cellapi.PathConfirmationStream {
		return p.openStream(r)
	}
	p.requests.Add(1)
	ctx := r.Context()
	items, err := readItems(nil, r)
	if err != nil {
		return nil, err
	}
	if err := sleep.For(ctx, roundTrip); err != nil {
		return nil, err
	}
	if p.hangs(ctx, r.URL.Host) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	body, pipe := io.Pipe()
	context.AfterFunc(ctx, func() { _ = body.CloseWithError(ctx.Err()) })
	go func() {
		out := respondTo(pipeWriter{httptest.NewRecorder(), pipe}, len(items))
		p.storeAll(ctx, r.URL.Host, items, out)
		out.wait()
		_ = pipe.Close()
	}()
	return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
}

func (p *primary) hangs(ctx context.Context, addr string) bool {
	return p.store(ctx, addr, item{kind: kindDirectory}) == errHung //nolint:errorlint // it is not wrapped
}

func (p *primary) storeAll(ctx context.Context, addr string, items []item, out *responder) {
	p.batches.Add(1)
	for i, it := range items {
		go func() { out.add(resultOf(i, p.store(ctx, addr, it))) }()
	}
}

type pipeWriter struct {
	*httptest.ResponseRecorder
	pipe io.Writer
}

func (w pipeWriter) Write(b []byte) (int, error) { return w.pipe.Write(b) }

// confirmation is the outcome of a call to Confirm.
type confirmation struct {
	err  error
	took time.Duration
}

func (p *primary) confirmAsync(ws topology.WorkspaceID) <-chan confirmation {
	done, began := make(chan confirmation, 1), time.Now()
	go func() {
		ch := topology.ChannelRef{Workspace: ws, Generation: 1, Channel: "C1"}
		err := p.Confirm(p.t.Context(), ch, []change.Change{{Rev: 1, Kind: change.Forgotten}})
		done <- confirmation{err, time.Since(began)}
	}()
	return done
}

func (p *primary) wait(d time.Duration) {
	p.t.Helper()
	testutil.Must(p.t, sleep.For(p.t.Context(), d))
}

// stall never finishes the items of W0.
func stall(ctx context.Context, _ string, it item) error {
	if it.workspace == "W0" {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestSender_PostsWaitOneRoundTripBesideAStalledWorkspace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrimary(t, stall)
		var waits []<-chan confirmation
		for range 500 {
			p.confirmAsync("W0")
			waits = append(waits, p.confirmAsync("W1"))
			p.wait(time.Millisecond)
		}
		for _, w := range waits {
			if c := <-w; c.err != nil || c.took > roundTrip+maxInterval+flushDelay {
				t.Fatalf("a confirmation took %s with a round trip of %s: %v", c.took, roundTrip, c.err)
			}
		}
		if n := p.batches.Load(); n > 120 {
			t.Errorf("1,000 changes took %d batches", n)
		}
	})
}

// confirmCommit confirms a change in each of W0's channels C0 to C299.
func (p *primary) confirmCommit() <-chan confirmation {
	place, bs := topology.Place{Workspace: "W0", Generation: 1}, make([]msglog.Batch, 300)
	for i := range bs {
		ch := topology.ChannelRef{Place: place, Channel: topology.ChannelID(fmt.Sprint("C", i))}
		bs[i] = msglog.Batch{Channel: ch, Changes: []change.Change{{Rev: 1, Kind: change.Forgotten}}}
	}
	done, began := make(chan confirmation, 1), time.Now()
	go func() {
		err := p.ConfirmAll(p.t.Context(), place, bs)
		done <- confirmation{err, time.Since(began)}
	}()
	return done
}

func TestSender_ConfirmsACommitInOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failures atomic.Int32
		p := newPrimary(t, func(_ context.Context, _ string, it item) error {
			if ch, _, _ := decodeChanges(it.payload); ch == "C7" && failures.Add(-1) >= 0 {
				return problem.New(problem.Unavailable, "the channel is being recovered")
			}
			return nil
		})
		if c := <-p.confirmCommit(); c.err != nil || c.took > roundTrip || p.batches.Load() != 1 {
			t.Errorf("a commit took %s and %d batches: %v", c.took, p.batches.Load(), c.err)
		}
		failures.Store(2)
		if c := <-p.confirmCommit(); c.err != nil || p.batches.Load() != 1+3 {
			t.Errorf("a commit of which one item failed twice took %d batches: %v", p.batches.Load()-1, c.err)
		}
	})
}

func TestSender_SlowItemHidesNoDivergence(t *testing.T) {
	a := &attempt{payloads: make([][]byte, 3), done: make(chan result, 1)}
	if a.record(result{outcome: failed}); len(a.done) > 0 {
		t.Fatal("the attempt ended before its other items")
	}
	if a.record(result{outcome: ahead}); len(a.done) == 0 || (<-a.done).outcome != ahead {
		t.Error("the attempt did not report that the standby is ahead")
	}
}

func TestSender_FailsOverToAnotherGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrimary(t, func(_ context.Context, addr string, _ item) error {
			if addr == "gw-1" {
				return errHung
			}
			return nil
		})
		for _, limit := range []time.Duration{time.Second, roundTrip} {
			if c := <-p.confirmAsync("W1"); c.err != nil || c.took > limit {
				t.Errorf("a confirmation took %s, want at most %s: %v", c.took, limit, c.err)
			}
		}
	})
}

func TestSender_S1_OnlyAnAssignmentEndsTheWait(t *testing.T) {
	for name, tc := range map[string]struct {
		alter func(*cellapi.Assignment)
		moved bool
	}{
		"degraded": {alter: func(a *cellapi.Assignment) { a.Standby.Status = cellapi.StandbyDegraded }},
		"removed":  {alter: func(a *cellapi.Assignment) { a.Standby = cellapi.Standby{} }},
		"failover": {moved: true, alter: func(a *cellapi.Assignment) {
			a.Primary, a.Epoch, a.Generation, a.Promoted, a.Standby = "us-1", 2, 5, true, cellapi.Standby{}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPrimary(t, stall)
				gateway, done := p.newSender(), p.confirmAsync("W0")
				p.wait(overdueAfter - time.Millisecond)
				if early := gateway.overdue(); len(early) > 0 {
					t.Errorf("overdue too early: %+v", early)
				}
				p.wait(2 * recheckInterval)
				if got := gateway.overdue(); !slices.Equal(got, []cellapi.OverdueStandby{{Workspace: "W0", Standby: 5}}) {
					t.Errorf("another process reports %+v as overdue", got)
				}
				p.wait(time.Minute)
				if len(done) > 0 {
					t.Fatalf("the wait ended by itself: %+v", <-done)
				}
				began := time.Now()
				p.assign("W0", tc.alter)
				if c := <-done; problem.Is(c.err, problem.Moved) != tc.moved || !tc.moved && c.err != nil || time.Since(began) > 100*time.Millisecond {
					t.Errorf("the wait ended %s after the assignment with %v", time.Since(began), c.err)
				}
				p.wait(time.Second)
				if late := gateway.overdue(); len(late) > 0 {
					t.Errorf("still overdue: %+v", late)
				}
			})
		})
	}
}

// A degraded standby cannot take over from the primary whose disk has caused the wait.
func TestSender_DoesNotBlameTheStandbyForItsOwnStore(t *testing.T) {
	for name, tc := range map[string]struct{ stall, overdue time.Duration }{
		"short stall": {time.Second, overdueAfterStall},
		"long stall":  {time.Minute, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPrimary(t, stall)
				ends := time.Now().Add(tc.stall)
				p.deps.LastSlowWrite = func() (time.Time, bool) { return ends, time.Now().Before(ends) }
				done := p.confirmAsync("W0")
				p.wait(tc.overdue - time.Millisecond)
				if early := p.overdue(); len(early) > 0 {
					t.Errorf("overdue too early: %+v", early)
				}
				p.wait(2 * time.Millisecond)
				if len(p.overdue()) != 1 {
					t.Error("a standby that hangs too is never overdue")
				}
				p.assign("W0", func(a *cellapi.Assignment) { a.Standby.Status = cellapi.StandbyDegraded })
				<-done
			})
		})
	}
}

func TestSender_S1_IgnoresAFormerStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p *primary
		var asked []string
		p = newPrimary(t, func(_ context.Context, _ string, it item) error {
			if it.kind != kindChanges {
				return nil
			}
			if asked = append(asked, fmt.Sprint(it.standby)); it.standby == 5 {
				p.assign("W0", func(a *cellapi.Assignment) { a.Standby.ID, a.Standby.Generation = 9, 9 })
				p.deps.Directory.Invalidate(directory.Invalidation{All: true})
			}
			return nil
		})
		if c := <-p.confirmAsync("W0"); c.err != nil || !slices.Equal(asked, []string{"5", "9"}) {
			t.Errorf("Confirm returned %v after asking standbys %v", c.err, asked)
		}
	})
}
