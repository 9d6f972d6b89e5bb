package erasure_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"parley/cell/celltest"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/authorindex"
	"parley/cell/feature/erasure"
	"parley/cell/feature/files"
	"parley/cell/feature/scheduler"
	"parley/cell/feature/worker"
	"parley/cell/job/background"
	"parley/cell/job/pace"
	"parley/cell/store/blob"
	"parley/cell/store/history"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestMain(m *testing.M) { testutil.VerifyNoLeaks(m) }

var (
	place   = topology.Place{Workspace: "W1", Generation: 1}
	general = topology.ChannelRef{Place: place, Channel: "general"}
)

// fixture is a cell in which the tests erase ann. It implements erasure.Channels, to count reads and fail a deletion.
type fixture struct {
	*celltest.Cell
	t     *testing.T
	blobs *blob.Dir
	files *files.Service
	ahead time.Duration

	read         int
	untilFailure atomic.Int64
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{Cell: celltest.New(t, celltest.Config{}), t: t}
	f.StartServer("cs")
	f.AddWorkspace(place, celltest.Users("ann", "bob")...)
	f.ok(f.Roster.Create(t.Context(), place, directory.Channel{ID: general.Channel, Name: "general", CreatedBy: "bob"}, []topology.UserID{"ann", "bob"}))
	var err error
	f.blobs, err = blob.OpenDir(t.TempDir(), 0)
	f.Must(err)
	f.files = files.New(files.Config{}, files.Deps{Directory: f.Cache, Blobs: f.blobs, Channels: f.Servers, Changes: worker.FromLog(f.DB.Log()), Now: time.Now, Log: f.Log})
	return f
}

func (f *fixture) ok(_ any, err error) {
	f.t.Helper()
	f.Must(err)
}

func (f *fixture) Amend(ctx context.Context, a channel.Amendment) (channel.Amended, error) {
	if f.untilFailure.Add(-1) == 0 {
		return channel.Amended{}, errInjected
	}
	return f.Servers.Amend(ctx, a)
}

var errInjected = errors.New("injected failure")

func (f *fixture) Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error) {
	ms, err := f.Servers.Page(ctx, ch, q)
	f.read += len(ms)
	return ms, err
}

func (f *fixture) Thread(ctx context.Context, ch topology.ChannelRef, root topology.MessageID, after topology.Seq, limit int) ([]history.Message, error) {
	ms, err := f.Servers.Thread(ctx, ch, root, after, limit)
	f.read += len(ms)
	return ms, err
}

// service returns a new service, as after a restart.
func (f *fixture) service() *erasure.Service {
	return erasure.New(erasure.Deps{
		Process: "gw", Directory: f.Cache, Channels: f, Authors: f.AuthorIndex(), Files: f.files, Records: f.DB.ReadState(), Log: f.Log,
		Now: func() time.Time { return time.Now().Add(f.ahead) },
	})
}

func (f *fixture) erase(content bool) chat.Erasure {
	f.t.Helper()
	f.Must(f.service().Start(f.t.Context(), place, erasure.Order{User: "ann", Content: content}))
	for more := true; more; {
		f.ahead += time.Hour
		advanced, err := f.service().Advance(f.t.Context())
		if more = advanced || err != nil; !errors.Is(err, errInjected) {
			f.Must(err)
		}
	}
	status, err := f.service().Status(f.t.Context(), place, "ann")
	if f.Must(err); !status.Done {
		f.t.Fatalf("the job stopped at %+v", status)
	}
	return status
}

func (f *fixture) count(u topology.UserID) (messages int64, pages int) {
	f.t.Helper()
	for after := ""; pages == 0 || after != ""; pages++ {
		page, err := f.service().Preview(f.t.Context(), place, u, after)
		f.Must(err)
		messages, after = messages+page.Messages, page.Next
	}
	return messages, pages
}

// importHistory writes n messages to a channel whose import is unfinished. The second half is one thread, and ann
// has written every 50th.
func (f *fixture) importHistory(n int) {
	f.t.Helper()
	f.ok(f.Roster.Create(f.t.Context(), place, directory.Channel{ID: "old", Name: "old", Importing: true, ImportDigest: "d"}, nil))
	im := channel.Import{Channel: topology.ChannelRef{Place: place, Channel: "old"}}
	for i := 1; i <= n; i++ {
		m := channel.Imported{Author: "bob", TS: int64(i), Text: "text"}
		if i%50 == 0 {
			m.Author = "ann"
		}
		if i > n/2 {
			m.Root = 100
		}
		if im.Messages = append(im.Messages, m); i%500 == 0 {
			f.ok(f.Servers.Import(f.t.Context(), im))
			im.From, im.Messages = uint64(i), nil
		}
	}
}

func TestJob_ReadsOnlyTheUsersMessages(t *testing.T) {
	t.Parallel()
	const n = 22_000
	f := newFixture(t)
	f.importHistory(n)
	_, _, err := f.AuthorIndex().First(t.Context(), place, "ann", []topology.ChannelID{"old"}, time.Now().Add(time.Hour))
	f.Must(err)
	if messages, _ := f.count("ann"); messages != n/50 || f.read > 2*n/50 {
		t.Errorf("the preview counted %d messages after reading %d, want %d", messages, f.read, n/50)
	}
	if messages, pages := f.count("bob"); messages != n-n/50 || pages < 2 {
		t.Errorf("the preview counted %d messages in %d pages, want %d in several", messages, pages, n-n/50)
	}
	f.read = 0
	if got := f.erase(true); got.Messages != n/50 || got.Channels != 2 || got.ChannelsDone != 2 || f.read > 2*n/50 {
		t.Errorf("the job reports %+v after reading %d of %d messages", got, f.read, n)
	}
	ann, _ := f.count("ann")
	if bob, _ := f.count("bob"); ann != 0 || bob != n-n/50 {
		t.Errorf("ann has %d messages left and bob %d", ann, bob)
	}
}

func TestJob_SkipsTheChannelsOfOthers(t *testing.T) {
	t.Parallel()
	const channels = authorindex.SearchChannels + 20
	f := newFixture(t)
	for i := range channels {
		ref := topology.ChannelRef{Place: place, Channel: topology.ChannelID(fmt.Sprintf("other-%03d", i))}
		f.ok(f.Roster.Create(t.Context(), place, directory.Channel{ID: ref.Channel, Name: string(ref.Channel), Importing: true, ImportDigest: "d"}, nil))
		m := channel.Imported{Author: "bob", TS: 1, Text: "text"}
		if i == channels-2 {
			m.Author = "ann"
		}
		f.ok(f.Servers.Import(t.Context(), channel.Import{Channel: ref, Messages: []channel.Imported{m}}))
		_, _, err := f.AuthorIndex().First(t.Context(), place, "ann", []topology.ChannelID{ref.Channel}, time.Now().Add(time.Hour))
		f.Must(err)
	}
	if got := f.erase(true); got.Messages != 1 || got.Channels != channels+1 || got.ChannelsDone != channels+1 || f.read != 1 {
		t.Errorf("the job reports %+v after reading %d messages, want 1 message in %d channels", got, f.read, channels+1)
	}
}

func TestJob_RetriesAFailedStepAndLetsAnImportContinue(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.importHistory(1000)
	f.untilFailure.Store(10)
	f.erase(true)
	if left, _ := f.count("ann"); left != 0 {
		t.Errorf("ann has %d messages left", left)
	}
	for from := range uint64(2) {
		next := []channel.Imported{{Author: "bob", TS: int64(2000 + from), Text: "text"}}
		f.ok(f.Servers.Import(t.Context(), channel.Import{Channel: topology.ChannelRef{Place: place, Channel: "old"}, From: 1000 + from, Messages: next}))
	}
}

func TestRun_FinishesAJobAndReportsItsFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.importHistory(1000)
	f.untilFailure.Store(10)
	f.Must(f.service().Start(t.Context(), place, erasure.Order{User: "ann", Content: true}))
	jobs := background.NewRegistry(pace.New(nil))
	s := erasure.New(erasure.Deps{
		Process: "gw", Directory: f.Cache, Channels: f, Authors: f.AuthorIndex(), Records: f.DB.ReadState(), Jobs: jobs, Log: f.Log,
		Now: func() time.Time { return time.Now().Add(time.Hour) },
	})
	testutil.Run(t, s.Run)
	testutil.Eventually(t, "the job is done", func() bool {
		status, err := s.Status(t.Context(), place, "ann")
		return err == nil && status.Done && jobs.States()[0].Failures == 0
	})
	if state := jobs.States()[0]; !errors.Is(state.LastError, errInjected) {
		t.Errorf("state: %+v, want the injected error", state)
	}
}

func TestJob_WaitsForPostsInFlightAndDeletesReminders(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	sender, err := scheduler.EnsureReminderSender(ctx, f.Cache, place)
	f.Must(err)
	for _, u := range []topology.UserID{"ann", "bob"} {
		dm, err := f.Roster.OpenConversation(ctx, place, sender, []topology.UserID{u})
		f.Must(err)
		f.ok(f.Servers.Post(ctx, channel.Post{Channel: topology.ChannelRef{Place: place, Channel: dm.ID}, Author: sender, Text: "Reminder: see the doctor"}))
	}
	now := time.Now()
	stopped := erasure.New(erasure.Deps{Directory: f.Cache, Records: f.DB.ReadState(), Now: func() time.Time { return now }})
	f.Must(stopped.Start(ctx, place, erasure.Order{User: "ann", Content: true}))
	if advanced, err := stopped.Advance(ctx); advanced || err != nil {
		t.Fatalf("the job started at once: %t, %v", advanced, err)
	}
	f.ok(f.Servers.Post(ctx, channel.Post{Channel: general, Author: "ann", Text: "in flight"}))
	if got := f.erase(true); got.Messages != 2 {
		t.Errorf("the job deleted %d messages, want ann's post and reminder", got.Messages)
	}
}

func TestErase_DeletesPostedFilesOnlyWithContent(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	upload := func(u topology.UserID) topology.FileID {
		r := files.Ref{Place: place, User: u, ID: topology.FileID(ids.New(ids.File))}
		f.ok(f.files.Create(ctx, r, "notes.txt", 1))
		f.ok(f.files.Append(ctx, r, files.Part{Size: 1, Body: strings.NewReader("x")}))
		return r.ID
	}
	requireFiles := func(want int64) {
		t.Helper()
		f.Must(f.files.Sweep(ctx))
		var blobs int64
		for _, err := range f.blobs.List(ctx, "W1/") {
			f.Must(err)
			blobs++
		}
		if usage, err := files.Usage(ctx, f.Cache, place); err != nil || usage != want || blobs != want {
			t.Errorf("%d blobs and a usage of %d (%v), want %d", blobs, usage, err, want)
		}
	}
	upload("bob")
	upload("ann")
	picture := upload("ann")
	f.ok(f.Cache.UpdateProfile(ctx, place, "ann", func(u *directory.User) { u.Profile.Avatar = picture }))
	f.Must(files.Update(ctx, f.Cache, place, func(tx *files.Tx) error {
		row, err := tx.Get(ctx, picture)
		f.Must(err)
		row.State, row.Due = files.StateAvatar, 0
		return tx.Put(ctx, row)
	}))
	f.ok(f.files.Post(ctx, channel.Post{Channel: general, Author: "ann", Key: "k"}, []topology.FileID{upload("ann")}))
	requireFiles(4)
	f.erase(false)
	requireFiles(2)
	if got := f.erase(true); got.Messages != 1 || got.Files != 1 {
		t.Errorf("the job reports %+v", got)
	}
	requireFiles(1)
	if got := f.erase(false); !got.Content || got.Messages != 1 {
		t.Errorf("a repeated request changed the job to %+v", got)
	}
}

func TestErase_KeepsOtherUsersInGroupsAndTheAuditLog(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	f.ok(f.Cache.PutUserGroup(ctx, place, "", chat.UserGroupRequest{Handle: new("team"), AddUserIDs: []topology.UserID{"ann", "bob"}}))
	f.Must(f.Cache.SetEmailAddress(ctx, place, "ann", "desk@example.com"))
	f.Must(f.Cache.SetEmailAddress(ctx, place, "ann", "ann@example.com"))
	f.Must(f.Cache.SetEmailAddress(ctx, place, "bob", "desk@example.com"))
	entries := []directory.AuditEntry{
		{Actor: "bob", Action: "channel.add_members", Detail: "joanna, ann, anne", Address: "192.0.2.2"},
		{Actor: "bob", Action: "invitation.create", Detail: "joann@example.com as member"},
	}
	for range 250 {
		entries = append(entries, directory.AuditEntry{Actor: "ann", Action: "user.sign_in", Target: "ann", Address: "192.0.2.1"})
	}
	f.Must(f.Cache.UpdateAccounts(ctx, place, func(tx *directory.AccountTx) error { return tx.Audit(ctx, entries...) }))
	f.erase(false)

	log, err := f.Cache.AuditLog(ctx, place, directory.AuditFilter{}, 0, 1000)
	f.Must(err)
	for text, want := range map[string]int{
		"desk@example.com": 1, " ann@example.com": 0, "joann@example.com": 1, "joanna, Deleted user, anne": 1, "192.0.2.1": 0, "192.0.2.2": 1, "user.erase ann identity": 1,
	} {
		if got := strings.Count(fmt.Sprint(log), text); got != want {
			t.Errorf("the audit log has %q %d times, want %d", text, got, want)
		}
	}
	if groups, err := f.Cache.UserGroups(ctx, place, "bob"); err != nil || groups[0].MemberCount != 1 {
		t.Errorf("the groups are %+v (%v), want one member", groups, err)
	}
}

func TestErase_FreesTheName(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	f.ok(f.Cache.PutUsers(ctx, place, []directory.User{{ID: "U1", Name: "cid"}, {ID: "U2", Name: "deleted-u1"}}))
	f.ok(f.Cache.UsersByName(ctx, place, []string{"cid"}))
	f.Must(f.service().Start(ctx, place, erasure.Order{User: "U1"}))
	if found, err := f.Cache.UsersByName(ctx, place, []string{"cid"}); err != nil || len(found) > 0 {
		t.Errorf("the erased name resolves to %v (%v)", found, err)
	}
}

func TestErase_KeepsOneOfTwoOwnersWhoEraseEachOther(t *testing.T) {
	t.Parallel()
	f, results := newFixture(t), make(chan error)
	f.ok(f.Cache.PutUsers(t.Context(), place, []directory.User{{ID: "U1", Name: "one", Owner: true}, {ID: "U2", Name: "two", Owner: true}}))
	for _, u := range []topology.UserID{"U1", "U2"} {
		go func() { results <- f.service().Start(t.Context(), place, erasure.Order{User: u}) }()
	}
	if a, b := <-results, <-results; (a == nil) == (b == nil) || !problem.Is(a, problem.Conflict) && !problem.Is(b, problem.Conflict) {
		t.Errorf("the erasures returned %v and %v, want one conflict", a, b)
	}
}

func TestErasure_RemovesTheNameFromImportedMentions(t *testing.T) {
	t.Parallel()
	f, ref := newFixture(t), topology.ChannelRef{Place: place, Channel: "imported"}
	f.ok(f.Roster.Create(t.Context(), place, directory.Channel{ID: ref.Channel, Name: "imported", CreatedBy: "bob"}, []topology.UserID{"ann", "bob"}))
	root, err := f.Servers.Post(t.Context(), channel.Post{Channel: ref, Author: "bob", Text: "ask <@ann|Ann Ek> or <@bob|Bob>", Rich: `{"text":"\u003c@ann|Ann Ek\u003e"}`})
	f.Must(err)
	f.ok(f.Servers.Post(t.Context(), channel.Post{Channel: ref, Author: "ann", Text: "<@ann|Ann Ek> here", Root: root.ID, Broadcast: true}))
	f.Must(directory.Update(t.Context(), f.Cache, place, func(tx *directory.Tx) error {
		_, err := tx.Exec(t.Context(), `UPDATE channels SET import_digest = 'x' WHERE workspace = $1 AND generation = $2 AND id = 'imported'`)
		return err
	}))
	f.erase(false)
	page, err := f.Servers.Page(t.Context(), ref, history.PageQuery{Forward: true, Limit: 10})
	f.Must(err)
	if got := fmt.Sprintln(page[0].Text, page[0].Rich, page[0].Mentions, page[1].Text); got != `ask <@ann> or <@bob|Bob> {"text":"\u003c@ann\u003e"} [ann bob] <@ann> here`+"\n" {
		t.Errorf("the messages are %s", got)
	}
}
