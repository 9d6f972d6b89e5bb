package api_test

import (
	"slices"
	"strings"
	"testing"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

func workspaceRights() rights {
	return rights{
		"GET /api/v1/admin/workspace/name":        {nil, [5]int{403, 403, 200, 200, 401}},
		"PUT /api/v1/admin/workspace/name":        {`{"name":"Acme {n}"}`, [5]int{403, 403, 200, 200, 401}},
		"PUT /api/v1/admin/workspace/icon":        {`{"icon":"AL"}`, [5]int{403, 403, 204, 204, 401}},
		"GET /api/v1/admin/user_emails":           {nil, [5]int{403, 403, 200, 200, 401}},
		"GET /api/v1/users/directory":             {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/users/{user_id}/email":       {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/channels/{channel_id}/users": {nil, [5]int{200, 404, 200, 200, 401}},
	}
}

func TestWorkspaceName_OutlastsTheControlPlanesWrites(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	const path = "/api/v1/admin/workspace/name"
	var got chat.WorkspaceName
	c.as("Uroot", "PUT", path, `{"name":"a\nb"}`).fails(400, problem.Invalid, "name")
	c.as("Uroot", "PUT", path, `{"name":" Acme Labs "}`).into(200, &got)
	c.check(c.cached.PutWorkspace(t.Context(), directory.Workspace{ID: "W1", Epoch: 3, Generation: 1, State: directory.StateOpen, Name: "Acme"}))
	if c.as("Uroot", "GET", path, nil).into(200, &got); got != (chat.WorkspaceName{Name: "Acme Labs", DefaultName: "Acme"}) {
		t.Errorf("after the control plane wrote the row: %+v", got)
	}
	if c.as("Uroot", "PUT", path, `{"name":""}`).into(200, &got); got.Name != "Acme" {
		t.Errorf("after clearing the name: %+v", got)
	}
}

func TestWorkspace_DescribesItsIconAndCalls(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	const path = "/api/v1/admin/workspace/icon"
	describe := func() chat.SessionWorkspace {
		return c.cached.DescribeWorkspace(t.Context(), directory.Workspace{ID: "W1", Generation: 1})
	}
	for _, icon := range []string{"a\nb", strings.Repeat("a", 17)} {
		c.as("Uroot", "PUT", path, chat.WorkspaceIconRequest{Icon: icon}).fails(400, problem.Invalid, "icon")
	}
	for _, icon := range []string{"AL", "👩\u200d🔬", "❤\ufe0f", ""} {
		status := c.as("Uroot", "PUT", path, chat.WorkspaceIconRequest{Icon: icon}).status
		if got := describe(); status != 204 || got.Icon != icon || !got.CallsOff {
			t.Errorf("after setting the icon %q: status %d, %+v", icon, status, got)
		}
	}
	c.as("Uroot", "PUT", "/api/v1/admin/calls", chat.CallSettings{LinkTemplate: "https://meet.example.com/{room}"}).into(200, &chat.CallSettings{})
	if describe().CallsOff {
		t.Error("calls are off although there is a link template")
	}
}

func TestChannelUsers_AreSortedAcrossPages(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch := c.channel("team", false)
	c.addMembers(ch.ID, "Ubob", "Ucid", "Uroot")
	c.as("Ubob", "PATCH", "/api/v1/users/me", `{"display_name":"Zoe"}`).into(200, &chat.User{})
	c.as("Uroot", "PATCH", "/api/v1/users/me", `{"display_name":"Ábel"}`).into(200, &chat.User{})
	for _, path := range []string{"/api/v1/channels/" + string(ch.ID) + "/users", "/api/v1/users/directory"} {
		var names []string
		for page := (chat.UserPage{HasMore: true}); page.HasMore; {
			next := page.Next
			page = chat.UserPage{}
			c.as("Ucid", "GET", path+"?limit=3&after="+next, nil).into(200, &page)
			for _, u := range page.Users {
				names = append(names, u.Name)
			}
		}
		if !slices.Equal(names, []string{"root", "ann", "cid", "bob"}) {
			t.Errorf("%s: %q", path, names)
		}
		c.as("Ucid", "GET", path+"?after=!", nil).fails(400, problem.Invalid, "after")
	}
}

func TestProfile_ContactDetails(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	var made chat.PutUsersResponse
	c.as("", "POST", "/api/v1/admin/users", chat.PutUsersRequest{Users: []chat.NewUser{
		{Name: "emi", Origin: "slack:T1/U1", Email: "emi@example.com", Phone: "+1 555 0100", Pronouns: "she/her"}, {Name: "gus", Guest: true}, {Name: "robot", Bot: true},
	}}).into(200, &made)
	emi := string(made.Users[0].ID)
	var u chat.User
	if c.as(emi, "PATCH", "/api/v1/users/me", `{"pronouns":" she/they "}`).into(200, &u); u.Pronouns != "she/they" || u.Phone != "+1 555 0100" {
		t.Errorf("profile: %+v", u)
	}
	c.as(emi, "PATCH", "/api/v1/users/me", `{"phone":"1\n2"}`).fails(400, problem.Invalid, "phone")
	var address chat.EmailAddress
	if c.as("Ubob", "GET", "/api/v1/users/"+emi+"/email", nil).into(200, &address); address != (chat.EmailAddress{Email: "emi@example.com"}) {
		t.Errorf("address: %+v", address)
	}
	for _, outsider := range made.Users[1:] {
		id := string(outsider.ID)
		c.as(id, "GET", "/api/v1/users/"+emi+"/email", nil).fails(403, problem.Denied, "")
		c.as(id, "GET", "/api/v1/users/"+id+"/email", nil).into(200, &address)
		var page chat.UserPage
		got := c.as(id, "GET", "/api/v1/users/directory", nil).into(200, &page)
		if c.as(id, "GET", "/api/v1/users/directory?q=example.com", nil).into(200, &page); len(page.Users) > 0 || strings.Contains(string(got.body), "example.com") {
			t.Errorf("%s can learn an address from the directory: %+v, %s", outsider.Name, page, got.body)
		}
	}
}
