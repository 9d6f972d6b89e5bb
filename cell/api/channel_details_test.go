package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func bookmarkAndNoticeRights() rights {
	const bookmark = `{"title":"Plan","url":"https://example.com"}`
	return rights{
		"GET /api/v1/channels/{channel_id}/bookmarks":                  {nil, [5]int{200, 404, 403, 403, 401}},
		"POST /api/v1/channels/{channel_id}/bookmarks":                 {bookmark, [5]int{200, 404, 403, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/bookmarks/{bookmark_id}":    {bookmark, [5]int{404, 404, 403, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/bookmarks/{bookmark_id}": {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channel_notices":                                  {nil, [5]int{200, 200, 200, 403, 401}},
		"POST /api/v1/channel_notices/dismiss":                         {`{"ids":["1-{channel_id}"]}`, [5]int{204, 204, 204, 403, 401}},
		"POST /api/v1/admin/channels/{channel_id}/make_private":        {nil, [5]int{403, 403, 204, 204, 401}},
	}
}

func TestBookmarks_AddEditRemove(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch := c.channel("plans", false)
	base := "/api/v1/channels/" + string(ch.ID)
	c.addMembers(ch.ID, "Ubob")
	version := func() int64 {
		var now chat.Channel
		c.as("Ucid", "GET", base, nil).into(200, &now)
		return now.BookmarksVersion
	}
	var list chat.BookmarkList
	plan := chat.BookmarkRequest{Title: " Plan ", URL: "https://example.com/plan"}
	c.as("Ubob", "POST", base+"/bookmarks", plan).into(200, &list)
	first, own := version(), base+"/bookmarks/"+list.Bookmarks[0].ID
	if c.as("Ubob", "POST", base+"/bookmarks", plan).into(200, &list); len(list.Bookmarks) != 1 || list.Bookmarks[0].Title != "Plan" || first == 0 || version() != first {
		t.Errorf("after a retry: %+v at version %d, then %d", list, first, version())
	}
	c.as("Uann", "PUT", own, chat.BookmarkRequest{Title: "Desk", URL: "mailto:desk@example.com"}).into(200, &list)
	if c.as("Ucid", "GET", base+"/bookmarks", nil).into(200, &list); list.Bookmarks[0].URL != "mailto:desk@example.com" || version() == first {
		t.Errorf("after an edit: %+v at version %d", list, version())
	}
	c.as("Ucid", "DELETE", own, nil).fails(403, problem.Denied, "")
	c.as("Uann", "PATCH", base, `{"announcement":true}`).into(200, &ch)
	c.as("Ubob", "DELETE", own, nil).fails(403, problem.Denied, "")
	if c.as("Uann", "DELETE", own, nil).into(200, &list); len(list.Bookmarks) != 0 || version() != 0 {
		t.Errorf("after the removal: %+v at version %d", list, version())
	}
	c.as("Uann", "PUT", own, plan).fails(404, problem.NotFound, "")

	for _, url := range []string{"", "javascript:alert(1)", "data:text/html,x", "//example.com", "https://", "https://a.example/b c", "https://a.example/\u202e", "https://a.example/" + strings.Repeat("x", 2000)} {
		c.as("Uann", "POST", base+"/bookmarks", chat.BookmarkRequest{Title: "x", URL: url}).fails(400, problem.Invalid, "url")
	}
	for _, title := range []string{" ", "a\nb", strings.Repeat("é", 101)} {
		c.as("Uann", "POST", base+"/bookmarks", chat.BookmarkRequest{Title: title, URL: plan.URL}).fails(400, problem.Invalid, "title")
	}
	for i := range chat.BookmarksMax {
		c.as("Uann", "POST", base+"/bookmarks", chat.BookmarkRequest{Title: fmt.Sprint("link ", i), URL: plan.URL}).into(200, &list)
	}
	c.as("Uann", "POST", base+"/bookmarks", plan).fails(409, problem.Conflict, "")
	c.as("Uann", "PATCH", base, `{"archived":true}`).into(200, &ch)
	c.as("Uann", "DELETE", base+"/bookmarks/"+list.Bookmarks[0].ID, nil).fails(409, problem.Conflict, "")
}

func TestChannelNotices_NameTheAuthor(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	paths := map[string]string{}
	for _, name := range []string{"kept", "lost", "old", "left"} {
		paths[name] = "/api/v1/channels/" + string(c.channel(name, true).ID)
		c.as("Uann", "POST", paths[name]+"/members", `{"user_ids":["Ubob"]}`).into(200, &chat.MembershipResponse{})
	}
	c.as("Uroot", "DELETE", paths["lost"]+"/members/Ubob", nil).into(200, &chat.MembershipResponse{})
	c.as("Uann", "PATCH", paths["lost"], `{"name":"secret-name"}`).into(200, &chat.Channel{})
	c.as("Uann", "PATCH", paths["old"], `{"archived":true}`).into(200, &chat.Channel{})
	c.as("Ubob", "POST", paths["left"]+"/leave", nil).into(200, &chat.MembershipResponse{})
	read := func(user string) (texts, ids []string) {
		for after := ""; ; {
			var page chat.ChannelNoticePage
			c.as(user, "GET", "/api/v1/channel_notices?limit=2&after="+after, nil).into(200, &page)
			for _, n := range page.Notices {
				texts, ids = append(texts, fmt.Sprint(n.By, " ", n.Kind, " ", n.ChannelName)), append(ids, n.ID)
			}
			if after = page.Next; after == "" {
				return texts, ids
			}
		}
	}
	want := []string{"Uann archived old", "Uroot removed lost", "Uann added kept"}
	got, ids := read("Ubob")
	if own, _ := read("Uann"); !slices.Equal(got, want) || own != nil {
		t.Fatalf("bob has %q and ann %q; want %q and none", got, own, want)
	}
	c.as("Ucid", "POST", "/api/v1/channel_notices/dismiss", chat.DismissNoticesRequest{IDs: ids}).returns(204, "")
	c.as("Ubob", "POST", "/api/v1/channel_notices/dismiss", chat.DismissNoticesRequest{IDs: ids[:2]}).returns(204, "")
	if got, _ = read("Ubob"); !slices.Equal(got, want[2:]) {
		t.Errorf("after dismissing two: %q", got)
	}
}

func TestMakePrivate_HidesTheChannelFromNonMembers(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	open, ch := c.channel("open", false), c.channel("merger", false)
	base := "/api/v1/channels/" + string(ch.ID)
	c.post(open.ID, "needle in the open")
	c.addMembers(ch.ID, "Ubob", "Ucid")
	file := c.upload("Uann", "terms.png", testImage(t, 8, 8))
	c.postFiles("Uann", ch.ID, "", file.ID).into(201, &chat.Posted{})
	var message string
	all := []string{"needle in the open"}
	for range 12 { // more hits than a search of one result per page examines
		message, all = base+"/messages/"+string(c.post(ch.ID, "needle for @bob").MessageID), slices.Insert(all, 0, "needle for @bob")
	}
	c.as("Ubob", "PUT", message+"/save", nil).returns(204, "")
	c.as("Ubob", "PUT", message+"/follow", nil).into(200, &chat.ThreadState{})
	c.as("Ubob", "POST", base+"/leave", nil).into(200, &chat.MembershipResponse{})
	c.finds("Ubob", "needle", all)
	paths := []string{base, base + "/messages", message, message + "/replies", base + "/members", base + "/users", base + "/pins", base + "/files", base + "/bookmarks", "/api/v1/files/" + string(file.ID), "/api/v1/files/" + string(file.ID) + "/content"}
	wantStatus := func(user string, want int) {
		t.Helper()
		for _, path := range paths {
			if got := c.as(user, "GET", path, nil); got.status != want {
				t.Errorf("%s as %s: %d, want %d", got.what, user, got.status, want)
			}
		}
	}
	wantStatus("Ubob", 200)
	c.as("Ubob", "POST", base+"/messages", `{"text":"x"}`).fails(403, problem.Denied, "") // the channel server caches the row

	for range 2 {
		c.as("Uroot", "POST", "/api/v1/admin/channels/"+string(ch.ID)+"/make_private", nil).returns(204, "")
	}
	wantStatus("Ubob", 404)
	wantStatus("Ucid", 200)
	c.as("Ubob", "POST", base+"/messages", `{"text":"x"}`).fails(404, problem.NotFound, "")
	c.as("Ubob", "POST", base+"/join", nil).fails(404, problem.NotFound, "")
	for _, list := range []string{"channels", "saved", "mentions", "threads", "inbox", "unread", "channel_notices"} {
		if got := c.as("Ubob", "GET", "/api/v1/"+list, nil); got.status != 200 || strings.Contains(string(got.body), string(ch.ID)) {
			t.Errorf("%s: %d %s", got.what, got.status, got.body)
		}
	}
	c.finds("Ucid", "needle", all)
	for _, sort := range []string{"newest", "relevant"} {
		if p := c.search("Ubob", "needle", "sort", sort, "limit", "1"); !slices.Equal(texts(p), all[12:]) || p.HasMore {
			t.Errorf("a non-member found %q by %s, with cursor %q", texts(p), sort, p.NextCursor)
		}
	}
	entries, err := c.rows.AuditLog(t.Context(), place, directory.AuditFilter{Action: "channel.make_private"}, 0, 10)
	if c.check(err); len(entries) != 1 || entries[0].Actor != "Uroot" || topology.ChannelID(entries[0].Target) != ch.ID {
		t.Errorf("audit log: %+v", entries)
	}
}

func TestMakePrivate_RefusesDefaultAndArchivedChannels(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for _, setting := range []string{"default", "archived"} {
		id := string(c.channel(setting, false).ID)
		c.as("Uroot", "PATCH", "/api/v1/channels/"+id, `{"`+setting+`":true}`).into(200, &chat.Channel{})
		if d := c.as("Uroot", "POST", "/api/v1/admin/channels/"+id+"/make_private", nil).fails(409, problem.Conflict, ""); !strings.Contains(d.Detail, setting) {
			t.Errorf("%q does not name the cause", d.Detail)
		}
	}
}
