package api_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/cell/change"
	"parley/cell/feature/inbox"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func sidebarRights() rights {
	return rights{
		"GET /api/v1/sidebar":                          {nil, [5]int{200, 200, 200, 403, 401}},
		"PUT /api/v1/sidebar/sections/{section_id}":    {`{"name":"Work"}`, [5]int{200, 200, 200, 403, 401}},
		"PATCH /api/v1/sidebar/sections/{section_id}":  {`{"collapsed":true}`, [5]int{404, 404, 404, 403, 401}},
		"DELETE /api/v1/sidebar/sections/{section_id}": {nil, [5]int{200, 200, 200, 403, 401}},
		"PUT /api/v1/sidebar/channels/{channel_id}":    {`{"section_id":"starred"}`, [5]int{200, 404, 404, 403, 401}},
		"DELETE /api/v1/sidebar/channels/{channel_id}": {nil, [5]int{200, 404, 404, 403, 401}},
		"GET /api/v1/drafts":                           {nil, [5]int{200, 200, 200, 403, 401}},
		"GET /api/v1/drafts/{channel_id}":              {nil, [5]int{200, 404, 404, 403, 401}},
		"PUT /api/v1/drafts/{channel_id}":              {`{"text":"unsent"}`, [5]int{200, 404, 404, 403, 401}},
		"GET /api/v1/reactions":                        {nil, [5]int{200, 200, 200, 403, 401}},
	}
}

const sectionsPath = "/api/v1/sidebar/sections/"

// wantSections compares bob's sections, each as its name or ID, "-" if it is collapsed, and "*" per conversation.
func (r inboxRoom) wantSections(want string) {
	r.t.Helper()
	sections := getAsBob[chat.Sidebar](r, "/api/v1/sidebar").Sections
	inInbox := sections
	if want == "starred channels directs" {
		inInbox = nil
	}
	if d := cmp.Diff(inInbox, getAsBob[chat.Inbox](r, "/api/v1/inbox").Sections); d != "" {
		r.t.Errorf("the inbox has other sections:\n%s", d)
	}
	var got []string
	for _, s := range sections {
		text := s.Name
		if text == "" {
			text = s.ID
		}
		if s.Collapsed {
			text += "-"
		}
		got = append(got, text+strings.Repeat("*", len(s.ChannelIDs)))
	}
	if text := strings.Join(got, " "); text != want {
		r.t.Errorf("sections = %q, want %q", text, want)
	}
}

func TestSidebar_Sections(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	placement := "/api/v1/sidebar/channels/" + string(r.id)
	r.wantSections("starred channels directs")
	r.do("Ubob", "PUT", placement, `{"section_id":"starred"}`)
	r.do("Ubob", "PUT", sectionsPath+"a", `{"name":" Work "}`)
	r.do("Uann", "PUT", sectionsPath+"b", `{"name":"Private"}`)
	r.wantSections("starred* Work channels directs")

	r.do("Ubob", "PUT", placement, `{"section_id":"a"}`)
	r.do("Ubob", "PATCH", sectionsPath+"a", `{"position":99}`)
	r.do("Ubob", "PATCH", sectionsPath+"directs", `{"position":0,"collapsed":true}`)
	r.do("Ubob", "PUT", sectionsPath+"b", `{"name":"Fun"}`)
	r.wantSections("directs- starred Fun channels Work*")

	r.do("Ubob", "DELETE", sectionsPath+"a", nil)
	r.as("Ubob", "PATCH", sectionsPath+"a", `{"name":"Back"}`).fails(404, problem.NotFound, "")
	r.as("Ubob", "PUT", placement, `{"section_id":"a"}`).fails(404, problem.NotFound, "")
	r.do("Ubob", "PUT", sectionsPath+"a", `{"name":"New"}`)
	r.wantSections("directs- starred Fun channels New")

	r.do("Ubob", "PUT", placement, `{"section_id":"b"}`)
	r.do("Ubob", "DELETE", placement, nil)
	r.wantSections("directs- starred Fun channels New")
	r.do("Ubob", "PUT", placement, `{"section_id":"b"}`)
	r.do("Uann", "DELETE", r.path+"/members/Ubob", nil)
	r.wantSections("directs- starred Fun channels New")
}

func TestSidebar_UnstarringRestoresTheSection(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	placement := "/api/v1/sidebar/channels/" + string(r.id)
	move := func(section string) { r.do("Ubob", "PUT", placement, chat.SectionChoice{SectionID: section}) }
	unstar := func() { r.do("Ubob", "DELETE", placement+"?unstar=true", nil) }
	r.do("Ubob", "PUT", sectionsPath+"a", `{"name":"Work"}`)
	move("a")
	for range 2 { // the second request is a retry
		move("starred")
		r.wantSections("starred* Work channels directs")
	}
	for range 2 {
		unstar()
		r.wantSections("starred Work* channels directs")
	}

	move("starred")
	r.do("Ubob", "DELETE", placement, nil)
	r.wantSections("starred Work channels directs")
	move("starred")
	unstar()
	r.wantSections("starred Work channels directs")

	move("a")
	move("starred")
	r.do("Ubob", "DELETE", sectionsPath+"a", nil)
	r.do("Ubob", "PUT", sectionsPath+"a", `{"name":"New"}`)
	unstar()
	r.wantSections("starred New channels directs")
}

func TestSidebar_ConcurrentChangesToDifferentPropertiesAllApply(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	r.do("Ubob", "PUT", sectionsPath+"a", `{"name":"Work"}`)
	var wg sync.WaitGroup
	for _, q := range [][3]string{
		{"PATCH", sectionsPath + "a", `{"name":"Projects"}`},
		{"PATCH", sectionsPath + "a", `{"collapsed":true}`},
		{"PATCH", sectionsPath + "directs", `{"position":0}`},
		{"PUT", sectionsPath + "b", `{"name":"Fun"}`},
		{"PUT", "/api/v1/sidebar/channels/" + string(r.id), `{"section_id":"a"}`},
	} {
		wg.Go(func() { r.as("Ubob", q[0], q[1], q[2]) })
	}
	wg.Wait()
	r.wantSections("directs starred Projects-* Fun channels")
}

func TestSidebar_InvalidRequestsAndLimits(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	for _, name := range []string{" ", "two\nlines", strings.Repeat("ä", chat.SectionNameMax+1)} {
		r.as("Ubob", "PUT", sectionsPath+"a", chat.NewSection{Name: name}).fails(400, problem.Invalid, "name")
	}
	r.as("Ubob", "PUT", sectionsPath+"a%20b", `{"name":"x"}`).fails(400, problem.Invalid, "section_id")
	r.as("Ubob", "PATCH", sectionsPath+"starred", `{"name":"x","collapsed":true}`).fails(400, problem.Invalid, "name")
	r.as("Ubob", "DELETE", sectionsPath+"channels", nil).fails(400, problem.Invalid, "section_id")
	r.wantSections("starred channels directs")

	for i := range chat.SectionsMax {
		r.check(r.inbox.CreateSection(t.Context(), inboxBob(), fmt.Sprint("s", i), "x"))
	}
	r.as("Ubob", "PUT", sectionsPath+"extra", `{"name":"x"}`).fails(409, problem.Conflict, "")
	r.do("Ubob", "PUT", sectionsPath+"s1", `{"name":"x"}`)
	r.do("Ubob", "DELETE", sectionsPath+"s0", nil)
	r.do("Ubob", "PUT", sectionsPath+"extra", `{"name":"x"}`)
}

func (r inboxRoom) saveDraft(client string, seq, version uint64, text string) (saved chat.SavedDraft) {
	r.t.Helper()
	r.as("Ubob", "PUT", "/api/v1/drafts/"+string(r.id), chat.SaveDraftRequest{Text: text, Version: &version, ClientID: client, ClientSeq: seq}).into(200, &saved)
	return saved
}

func (r inboxRoom) wantDrafts(want ...string) {
	r.t.Helper()
	var got []string
	for _, d := range getAsBob[chat.DraftPage](r, "/api/v1/drafts").Drafts {
		got = append(got, d.Text)
	}
	if d := cmp.Diff(want, got); d != "" {
		r.t.Errorf("drafts (-want +got):\n%s", d)
	}
}

func TestDrafts_LateAndRepeatedSavesDoNotRestoreASentDraft(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	r.saveDraft("laptop", 2, 0, "")
	r.saveDraft("laptop", 1, 0, "delayed")
	r.wantDrafts()

	saved := r.saveDraft("laptop", 3, 0, "first line\nsecond line")
	r.wantDrafts("first line\nsecond line")
	deleted := r.saveDraft("phone", 1, saved.Version, "")
	if got := r.saveDraft("laptop", 3, 0, "first line\nsecond line"); got != deleted {
		t.Errorf("the retry returned %+v, want %+v", got, deleted)
	}
	if got := getAsBob[chat.Draft](r, "/api/v1/drafts/"+string(r.id)); got != deleted.Draft || got.Version <= saved.Version {
		t.Errorf("the deleted draft is %+v, want %+v", got, deleted.Draft)
	}
	r.wantDrafts()
}

func TestDrafts_AClientCannotReplaceTextThatItHasNotSeen(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	r.saveDraft("phone", 1, 0, "from the")
	saved := r.saveDraft("phone", 2, 0, "from the phone") // the first response was lost
	for seq, text := range []string{"", "from the laptop"} {
		if got := r.saveDraft("laptop", uint64(seq+1), 0, text); !got.Conflict || got.Draft != saved.Draft {
			t.Errorf("saving %q returned %+v, want a conflict with %+v", text, got, saved)
		}
	}
	r.saveDraft("laptop", 3, saved.Version, "from the laptop")
	r.wantDrafts("from the laptop")
}

func TestDrafts_ThreadsAccessAndLimits(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	path, root := "/api/v1/drafts/"+string(r.id), r.write("Uann", "", "question")
	r.do("Ubob", "PUT", path, chat.SaveDraftRequest{ThreadRoot: root, Text: "reply"})
	r.do("Uann", "PUT", path, chat.SaveDraftRequest{Text: "not bob's"})
	r.wantDrafts("reply")
	if got := getAsBob[chat.Draft](r, path); got.Text != "" {
		t.Errorf("the channel's draft is %q, want none", got.Text)
	}
	r.as("Ubob", "PUT", path, chat.SaveDraftRequest{ThreadRoot: r.write("Uann", root, "answer"), Text: "x"}).fails(400, problem.Invalid, "thread_root")
	r.as("Ubob", "PUT", path, chat.SaveDraftRequest{ThreadRoot: "nonsense", Text: "x"}).fails(400, problem.Invalid, "thread_root")
	longest := strings.Repeat("x", chat.DraftBytesMax)
	r.as("Ubob", "PUT", path, chat.SaveDraftRequest{Text: longest + "x"}).fails(400, problem.Invalid, "text")
	for i := range 20 {
		r.do("Ubob", "PUT", path, chat.SaveDraftRequest{Text: longest, ClientID: fmt.Sprintf("%064d", i), ClientSeq: 1 << 62})
	}
	r.do("Ubob", "PUT", path, chat.SaveDraftRequest{})

	others := make([]readstate.Record, chat.DraftsMax-1)
	for i := range others {
		others[i] = readstate.Record{User: inboxBob(), Channel: r.id, Kind: readstate.KindDraft, Item: fmt.Sprint(r.id, "/m", i), Value: "\nx"}
	}
	r.check(r.inbox.Store.PutRecords(t.Context(), others))
	r.as("Ubob", "PUT", path, chat.SaveDraftRequest{Text: "x"}).fails(409, problem.Conflict, "")
	r.do("Ubob", "PUT", path, chat.SaveDraftRequest{ThreadRoot: root})
	r.do("Ubob", "PUT", path, chat.SaveDraftRequest{Text: "x"})

	r.do("Uann", "DELETE", r.path+"/members/Ubob", nil)
	r.wantDrafts()

	wantStored := func(want int) {
		t.Helper()
		rs, err := readstate.AllRecords(t.Context(), r.inbox.Store, readstate.Query{User: inboxBob(), Kind: readstate.KindDraft})
		rs = slices.DeleteFunc(rs, func(d readstate.Record) bool { return strings.HasSuffix(d.Value, "\n") })
		if err != nil || len(rs) != want {
			t.Errorf("%d drafts are stored, want %d; %v", len(rs), want, err)
		}
	}
	r.do("Ubob", "PUT", "/api/v1/drafts/"+string(r.channel("open", false).ID), chat.SaveDraftRequest{Text: "elsewhere"})
	r.wantDrafts("elsewhere")
	wantStored(chat.DraftsMax)
	r.as("Ubob", "PUT", path, chat.SaveDraftRequest{Text: "y"}).fails(404, problem.NotFound, "")
	r.do("Ubob", "PUT", path, chat.SaveDraftRequest{})
	wantStored(chat.DraftsMax - 1)
	r.as("Ubob", "PUT", "/api/v1/drafts/"+string(r.channel("hidden", true).ID), chat.SaveDraftRequest{}).fails(404, problem.NotFound, "")
}

func TestSidebar_LimitsTheRecordsOfDeletedSections(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	deleted := make([]readstate.Record, 499)
	for i := range deleted {
		deleted[i] = readstate.Record{User: inboxBob(), Kind: readstate.KindSidebar, Item: fmt.Sprint("name/s", i), Version: 2}
	}
	r.check(r.inbox.Store.PutRecords(t.Context(), deleted))
	r.do("Ubob", "PUT", sectionsPath+"last", `{"name":"x"}`)
	r.do("Ubob", "DELETE", sectionsPath+"last", nil)
	r.as("Ubob", "PUT", sectionsPath+"extra", `{"name":"x"}`).fails(409, problem.Conflict, "")
	r.do("Ubob", "PUT", sectionsPath+"last", `{"name":"x"}`)
}

func TestReacted_ListsMessagesWhileTheyHaveReactionsFromOthers(t *testing.T) {
	t.Parallel()
	r := newInboxRoom(t)
	first, second, own := r.write("Ubob", "", "first"), r.write("Ubob", "", "second"), r.write("Ubob", "", "own")
	reply := r.write("Ubob", first, "reply")
	for _, id := range []topology.MessageID{second, reply, r.write("Ucid", "", "not bob's"), first} {
		r.do("Uann", "PUT", r.at(id)+"/reactions/tada", nil)
	}
	r.do("Ubob", "PUT", r.at(own)+"/reactions/tada", nil)
	r.do("Ubob", "PUT", r.at(first)+"/reactions/tada", nil)
	r.wantList("reactions?", "first", "reply", "second")
	r.wantCounts(1, 0)
	replayed, err := r.replayed(func(*change.Change) {}).Reacted(t.Context(), inboxBob(), inbox.PageQuery{Limit: 50})
	if r.check(err); len(replayed.Messages) != 3 || replayed.Messages[0].Text != "first" {
		t.Errorf("after a replay of the log, the list is %+v", replayed.Messages)
	}

	r.do("Uann", "DELETE", r.at(first)+"/reactions/tada", nil)
	r.wantList("reactions?", "reply", "second")
	r.do("Ubob", "DELETE", r.at(second), nil)
	r.wantList("reactions?", "reply")
	r.do("Uann", "DELETE", r.path+"/members/Ubob", nil)
	r.wantList("reactions?")
}
