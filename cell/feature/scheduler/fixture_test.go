package scheduler_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/scheduler"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

var place = topology.Place{Workspace: "W1", Generation: 1}

// fixture is a cell in which ann, bob and the guest gus exist, and ann and bob are in the channel C1.
type fixture struct {
	*celltest.Cell
	*scheduler.Service

	t      *testing.T
	offset atomic.Int64 // of the clock, in ns
	// intercept, if set, runs instead of each post of a scheduler.
	intercept atomic.Pointer[func(post func() error) error]
}

func inBubble(t *testing.T, test func(f *fixture)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t}
		f.Cell = celltest.New(t, celltest.Config{Now: f.now})
		f.StartServer("cs")
		f.addWorkspace(place)
		f.Service = f.newService()
		test(f)
	})
}

func (f *fixture) addWorkspace(p topology.Place) {
	f.AddWorkspace(p, directory.User{ID: "ann", Name: "ann", Profile: directory.Profile{TimeZone: "Europe/Berlin"}},
		directory.User{ID: "bob", Name: "bob"}, directory.User{ID: "gus", Name: "gus", Guest: true})
	_, err := f.Roster.Create(f.t.Context(), p, directory.Channel{ID: "C1", Name: "plans", Private: true, CreatedBy: "ann"}, []topology.UserID{"ann", "bob"})
	f.Must(err)
}

func (f *fixture) now() time.Time { return time.Now().Add(time.Duration(f.offset.Load())) }

// jump sets the clock without running the timers in between, as after an outage.
func (f *fixture) jump(to time.Time) { f.offset.Store(int64(time.Until(to))) }

func (f *fixture) wait(d time.Duration) {
	f.Must(sleep.For(f.t.Context(), d))
	synctest.Wait()
}

type intercepted struct {
	channel.Servers

	f *fixture
}

func (i intercepted) Post(ctx context.Context, p channel.Post) (c change.Change, err error) {
	post := func() (err error) { c, err = i.Servers.Post(ctx, p); return err }
	if intercept := i.f.intercept.Load(); intercept != nil {
		return c, (*intercept)(post)
	}
	return c, post()
}

func (f *fixture) newService() *scheduler.Service {
	return scheduler.New(scheduler.Deps{
		Directory: f.Cache, Channels: intercepted{f.Servers, f}, Roster: f.Roster, PublicURL: "https://chat.example.com/", Now: f.now, Log: f.Log,
		ReadState: f.DB.ReadState(),
	})
}

// start runs the scheduler of a new process.
func (f *fixture) start() (stop func()) { return testutil.Run(f.t, f.newService().Run) }

// crashDuringAttempt runs a scheduler that claims the due items, posts them if asked to, and stops
// before it has recorded an outcome.
func (f *fixture) crashDuringAttempt(posts bool) {
	f.intercept.Store(new(func(post func() error) error {
		if posts {
			f.Must(post())
		}
		return problem.New(problem.Unknown, "no response")
	}))
	stop := f.start()
	f.wait(1500 * time.Millisecond)
	stop()
	f.intercept.Store(nil)
}

func (f *fixture) in(d time.Duration) *chat.Timestamp {
	return new(chat.Timestamp(f.now().Add(d).UnixMicro()))
}

func (f *fixture) create(u topology.UserID, r chat.ScheduleRequest) chat.Scheduled {
	f.t.Helper()
	item, err := f.Create(f.t.Context(), place, u, r)
	f.Must(err)
	return item
}

// message returns a request for a message in C1.
func (f *fixture) message(text string, in time.Duration) chat.ScheduleRequest {
	return chat.ScheduleRequest{Kind: chat.ScheduledMessage, ChannelID: "C1", Text: text, At: f.in(in)}
}

func (f *fixture) post(root topology.MessageID, text string) topology.MessageID {
	f.t.Helper()
	c, err := f.Servers.Post(f.t.Context(), channel.Post{Channel: topology.ChannelRef{Place: place, Channel: "C1"}, Author: "ann", Root: root, Text: text})
	f.Must(err)
	return c.ID
}

func (f *fixture) list(u topology.UserID) []chat.Scheduled {
	f.t.Helper()
	page, err := f.Page(f.t.Context(), place, u, scheduler.Query{})
	f.Must(err)
	return page.Items
}

// texts returns a channel's newest messages, oldest first.
func (f *fixture) texts(p topology.Place, ch topology.ChannelID) (texts []string) {
	f.t.Helper()
	page, err := f.Servers.Page(f.t.Context(), topology.ChannelRef{Place: p, Channel: ch}, history.PageQuery{Limit: 200})
	f.Must(err)
	for _, m := range slices.Backward(page) {
		texts = append(texts, m.Text)
	}
	return texts
}

func (f *fixture) expect(ch topology.ChannelID, want ...string) {
	f.t.Helper()
	if got := f.texts(place, ch); !slices.Equal(got, want) {
		f.t.Errorf("the channel has %q, want %q", got, want)
	}
}

// conversation returns the only conversation that is open for a user.
func (f *fixture) conversation(u topology.UserID) topology.ChannelID {
	f.t.Helper()
	open, err := f.Cache.Conversations(f.t.Context(), place, u, true, "", 10)
	if err != nil || len(open) != 1 {
		f.t.Fatalf("%s has the open conversations %v, %v", u, open, err)
	}
	return open[0].Channel
}

func (f *fixture) refused(err error, kind problem.Kind, text string) {
	f.t.Helper()
	if !problem.Is(err, kind) || !strings.Contains(err.Error(), text) {
		f.t.Errorf("got %v, want %s with %q", err, kind, text)
	}
}

func (f *fixture) newest() history.Message {
	page, err := f.Servers.Page(f.t.Context(), topology.ChannelRef{Place: place, Channel: "C1"}, history.PageQuery{Limit: 1})
	f.Must(err)
	return page[0]
}

func (f *fixture) removeBob() {
	_, err := f.Roster.Remove(f.t.Context(), place, "C1", "bob", "ann")
	f.Must(err)
}

func (f *fixture) deactivateBob() {
	_, err := f.Cache.PutStanding(f.t.Context(), place, "bob", directory.Deactivate, f.now())
	f.Must(err)
}

func (f *fixture) archive(archived bool) {
	_, err := f.Roster.Update(f.t.Context(), topology.ChannelRef{Place: place, Channel: "C1"}, "ann", func(c directory.Channel) (directory.Channel, error) {
		c.Archived = archived
		return c, nil
	})
	f.Must(err)
}

func (f *fixture) setState(s directory.State) {
	ws, err := f.Rows.Workspace(f.t.Context(), place.Workspace)
	f.Must(err)
	ws.State = s
	f.Must(f.Cache.PutWorkspace(f.t.Context(), ws))
}

// lock reopens the workspace as a restore does.
func (f *fixture) lock() {
	ctx, loss := f.t.Context(), cellapi.Loss{Cause: cellapi.LossRestore, Until: f.now().UnixMicro()}
	a := cellapi.Assignment{Workspace: place.Workspace, Version: 1, Primary: "eu-1", Epoch: 2, Generation: place.Generation, Timeline: 1, Loss: loss, Promoted: true}
	done, err := f.Cache.Assign(ctx, "eu-1", []cellapi.AssignmentOrder{{Assignment: a}})
	f.Must(errors.Join(err, done[0].Err, f.Cache.LockAfterLoss(ctx, place, a.Timeline, loss)))
	_, err = f.Cache.OpenPromoted(ctx, []directory.Workspace{done[0].Row})
	f.Must(err)
}
