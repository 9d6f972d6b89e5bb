package api_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

func (c *cell) conversation(user string, others ...topology.UserID) (dm chat.Channel) {
	c.t.Helper()
	c.as(user, "POST", "/api/v1/dms", chat.OpenDMRequest{UserIDs: append([]topology.UserID{}, others...)}).into(200, &dm)
	return dm
}

func (c *cell) wantListed(user, path string, want ...topology.ChannelID) {
	c.t.Helper()
	var page chat.ChannelPage
	c.as(user, "GET", path, nil).into(200, &page)
	if !slices.EqualFunc(page.Channels, want, func(ch chat.Channel, id topology.ChannelID) bool { return ch.ID == id }) {
		c.t.Errorf("%s as %q lists %+v, want %v", path, user, page.Channels, want)
	}
}

func TestDMs_SameUsersGetTheSameChannel(t *testing.T) {
	c := newCell(t)
	got := make([]topology.ChannelID, 8)
	var all sync.WaitGroup
	for i := range got {
		all.Go(func() {
			got[i] = c.conversation([]string{"Uann", "Ubob"}[i%2], "Ubob", "Uann", "Ubob").ID
			c.post(got[i], "hello")
		})
	}
	all.Wait()
	if got = slices.Compact(got); len(got) != 1 {
		t.Fatalf("concurrent calls returned %v", got)
	}
	self, group := c.conversation("Uann"), c.conversation("Uann", "Ucid", "Ubob")
	if self.Kind != chat.KindDM || self.MemberCount != 1 || self.ID != c.conversation("Uann", "Uann").ID {
		t.Errorf("notes to self: %+v", self)
	}
	if group.Kind != chat.KindGroupDM || !slices.Equal(group.UserIDs, []topology.UserID{"Uann", "Ubob", "Ucid"}) {
		t.Errorf("group: %+v", group)
	}
	for _, ids := range []string{`"Unobody"`, `""`, `"Ubob Ucid"`, `"\u0000"`, `"1","2","3","4","5","6","7","8","9"`} {
		c.as("Uann", "POST", "/api/v1/dms", `{"user_ids":[`+ids+`]}`).fails(400, problem.Invalid, "user_ids")
	}
	ids := slices.Sorted(slices.Values([]topology.ChannelID{got[0], self.ID, group.ID}))
	c.wantListed("Uann", "/api/v1/dms?limit=2", ids[:2]...)
	c.wantListed("Uann", "/api/v1/dms?after="+string(ids[1]), ids[2])
}

func TestDMs_APostReopens(t *testing.T) {
	c := newCell(t)
	dm := c.conversation("Uann", "Ubob").ID
	path := "/api/v1/channels/" + string(dm)
	c.wantListed("Ubob", "/api/v1/dms")
	for range 2 {
		m := c.post(dm, "hello")
		c.wantListed("Ubob", "/api/v1/dms?open=true", dm)
		var closed chat.Channel
		if c.as("Ubob", "POST", path+"/close", nil).into(200, &closed); !closed.Closed {
			t.Errorf("after closing: %+v", closed)
		}
		c.as("Uann", "PUT", path+"/messages/"+string(m.MessageID)+"/pin", nil).into(200, new(chat.Amended))
		c.wantListed("Ubob", "/api/v1/dms?open=true")
		c.wantListed("Ubob", "/api/v1/dms", dm)
		c.wantListed("Uann", "/api/v1/dms?open=true", dm)
	}
	var unread chat.UnreadResponse
	if c.as("Ubob", "GET", "/api/v1/unread", nil).into(200, &unread); len(unread.Channels) != 1 || unread.Channels[0].UnreadCount != 2 {
		t.Errorf("unread messages in a closed conversation: %+v", unread)
	}
	c.as("Ubob", "POST", path+"/leave", nil).fails(409, problem.Conflict, "")
	c.as("Ubob", "POST", path+"/members", `{"user_ids":["Ucid"]}`).fails(409, problem.Conflict, "")
	c.as("Ubob", "DELETE", path+"/members/Uann", nil).fails(409, problem.Conflict, "")
	c.as("Uann", "PATCH", path, `{"name":"ours"}`).fails(409, problem.Conflict, "")
}

// On every route, a non-member gets the same response for a conversation as for an unknown channel.
func TestDMs_AreHiddenOnEveryRoute(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	dm := c.conversation("Uann", "Ubob")
	m := string(c.post(dm.ID, "secret").MessageID)
	bodies := map[string]any{
		"{channel_id}": `{"topic":"x"}`, "messages": `{"text":"x"}`, "{message_id}": `{"text":"x"}`, "members": `{"user_ids":["Ucid"]}`, "look": `{"why":"x"}`,
		"mark_read": `{"last_read_message_id":"` + m + `"}`, "mark_unread": `{"message_id":"` + m + `"}`,
		"finish_dm": `{"user_ids":["Uann","Ubob"]}`, "notifications": `{}`, "retention": `{"days":30}`,
		"commands": `{"command":"/deploy"}`, "ephemeral": `{"user_id":"Uann","text":"x"}`,
		"import": chat.ImportRequest{AtRev: 2, Messages: []chat.ImportMessage{{UserID: "Uann", TS: 1e15, Text: "x"}}},
	}
	bodies["bookmarks"] = `{"title":"x","url":"https://example.com"}`
	putBodies := map[string]any{
		"/api/v1/channels/{channel_id}/bookmarks/{bookmark_id}": bodies["bookmarks"],
		"/api/v1/drafts/{channel_id}":                           `{"text":"x"}`, "/api/v1/sidebar/channels/{channel_id}": `{"section_id":"starred"}`,
	}
	for _, who := range [][2]string{{"Ucid", "1"}, {"Uroot", "1"}, {"Uroot", ""}, {"", "1"}, {"", ""}} { // "" is a legacy token
		for path, methods := range c.doc.Paths {
			for method := range methods {
				if !strings.Contains(path, "{channel_id}") {
					continue
				}
				body := map[string]any{"put": putBodies[path]}[method]
				if method == "post" || method == "patch" || strings.HasSuffix(path, "/retention") && method == "put" {
					body = bodies[path[strings.LastIndex(path, "/")+1:]]
				}
				if body == nil || strings.Contains(path, "/streams/") {
					body = allRights()[strings.ToUpper(method)+" "+path].body
				}
				call := func(id string) answered {
					fill := strings.NewReplacer("{channel_id}", id, "{message_id}", m, "{user_id}", "Ubob", "{name}", "smile", "{preview_id}", "0a1b2c3d")
					return c.as(who[0], strings.ToUpper(method), fill.Replace(path), body, cellapi.HeaderPlain, who[1])
				}
				got, want := call(string(dm.ID)), call("Cunknown")
				if got.status == 400 || got.status != want.status || got.status >= 400 && string(got.body) != string(want.body) {
					t.Errorf("%s %s as %q: %d %s, want %d %s", method, path, who, got.status, got.body, want.status, want.body)
				}
			}
		}
		c.wantListed(who[0], "/api/v1/channels?all=true")
	}
	c.wantListed("Uann", "/api/v1/channels?mine=true")
	c.as("Uroot", "GET", "/api/v1/admin/channels?name="+dm.Name, nil).fails(404, problem.NotFound, "")
	for _, user := range []string{"Uroot", ""} {
		heal := c.index.cut() // the scan of recent messages does not depend on indexing
		if found := c.as(user, "GET", "/api/v1/search?q=secret", nil); strings.Contains(string(found.body), m) {
			t.Errorf("search as %q: %s", user, found.body)
		}
		heal()
	}
}

// Names and cursors in the list of imports must not show whether users already had a conversation.
func TestDMs_AreNotRevealedByAnImport(t *testing.T) {
	c := newCell(t)
	c.conversation("Uann", "Ubob")
	results := c.importAndCheck(c.richExport(""))
	want := slices.Sorted(slices.Values([]string{"dm:" + string(results[2].ID), "dm:" + string(results[3].ID), "old", "team"}))
	after := ""
	for _, name := range want {
		var page chat.ImportsPage
		c.as("", "GET", admin+"/imports?limit=1&after="+after, nil).into(200, &page)
		if after = page.Next; len(page.Channels) != 1 || page.Channels[0].Name != name || after != name && after != "" {
			t.Fatalf("got %+v, want the name %s", page, name)
		}
	}
}

func TestDMs_WithADeactivatedUserAreReadOnly(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	pair, group := c.conversation("Uann", "Ubob"), c.conversation("Uann", "Ubob", "Ucid")
	post := func(key string) answered {
		return c.as("Uann", "POST", "/api/v1/channels/"+string(pair.ID)+"/messages", chat.PostRequest{Text: "hello", ClientMsgID: key})
	}
	post("before").into(201, &chat.Posted{})
	c.as("Uroot", "POST", "/api/v1/admin/users/Ubob/standing", `{"standing":"deactivate"}`).into(200, &chat.User{})
	post("after").fails(409, problem.Conflict, "")
	post("before").into(201, &chat.Posted{}) // a retry
	c.post(group.ID, "hello")
	c.as("Uroot", "POST", "/api/v1/admin/users/Ubob/standing", `{"standing":"restore"}`).into(200, &chat.User{})
	post("after").into(201, &chat.Posted{})
}
