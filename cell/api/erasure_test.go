package api_test

import (
	"testing"

	"parley/cell/directory"
	"parley/internal/wire/chat"
)

// erasureRights erases no user, because the other rows need theirs. The body is validated before the
// caller's role, so TestErasure_Refusals checks who may erase.
func erasureRights() rights {
	return rights{
		"GET /api/v1/admin/users/{user_id}/erasure/preview": {nil, [5]int{403, 403, 403, 200, 401}},
		"GET /api/v1/admin/users/{user_id}/erasure":         {nil, [5]int{403, 403, 404, 404, 401}},
		"PUT /api/v1/admin/users/{user_id}/erasure":         {`{"content":1}`, [5]int{400, 400, 400, 400, 401}},
	}
}

func TestErasure_Refusals(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	_, err := c.rows.PutUsers(t.Context(), place, []directory.User{{ID: "Uown", Name: "own", Owner: true}, {ID: "Ubot", Name: "bot", Bot: true}})
	c.check(err)
	refused := func(caller, user string, want int) {
		t.Helper()
		path := "/api/v1/admin/users/" + user + "/erasure"
		if preview, erase := c.as(caller, "GET", path+"/preview", nil).status, c.as(caller, "PUT", path, "{}").status; preview != want || erase != want {
			t.Errorf("%q got %d for the preview and %d for the erasure of %s, want %d", caller, preview, erase, user, want)
		}
	}
	refused("Ubob", "Uann", 403)
	refused("Uroot", "Uann", 403)
	refused("", "Uown", 409)
	refused("", "Ubot", 409)
	refused("", "Unone", 404)
	_, _, err = c.cached.SetRole(t.Context(), place, directory.RoleChange{User: "Uroot", Role: chat.RoleOwner, ByOwner: true})
	c.check(err)
	refused("Uroot", "Uroot", 409)
	if got := c.as("Uroot", "GET", "/api/v1/admin/users/Uown/erasure/preview?after=x", nil).status; got != 400 {
		t.Errorf("a malformed cursor got %d", got)
	}
	c.as("Uroot", "PUT", "/api/v1/admin/users/Uown/erasure", "{}").into(200, &chat.Erasure{})
}

func TestErasure_IsPermanent(t *testing.T) {
	t.Parallel()
	c, ctx := newCell(t), t.Context()
	const imported = `{"users":[{"name":"zelenka","display_name":"Jan","title":"Composer","email":"jan@example.com","origin":"slack:T1/U1"}]}`
	var first, again chat.PutUsersResponse
	c.as("", "POST", "/api/v1/admin/users", imported).into(200, &first)
	id := first.Users[0].ID
	path := "/api/v1/admin/users/" + string(id)
	c.as("", "PUT", path+"/erasure", `{"content":true}`).into(200, &chat.Erasure{})

	for what, refused := range map[string]bool{
		"a request of the user": c.as(string(id), "GET", "/api/v1/users/me", nil).status == 401,
		"a reactivation":        c.as("", "POST", path+"/standing", `{"standing":"restore"}`).status == 409,
		"a sign-out":            c.as("", "POST", path+"/standing", `{"standing":"sign_out"}`).status == 409,
		"an import's mapping":   c.as("", "POST", "/api/v1/admin/users", `{"users":[{"name":"x","origin":"slack:T2/U1","user_id":"`+string(id)+`"}]}`).status == 400,
		"a new address":         c.cached.SetEmailAddress(ctx, place, id, "jan@example.com") != nil,
	} {
		if !refused {
			t.Errorf("%s was not refused", what)
		}
	}
	if _, _, err := c.cached.SetRole(ctx, place, directory.RoleChange{User: id, Role: chat.RoleAdmin, ByOwner: true}); err == nil {
		t.Error("a new role was not refused")
	}
	if _, err := c.cached.UpdateProfile(ctx, place, id, func(u *directory.User) { u.DisplayName = "Jan" }); err == nil {
		t.Error("a new profile was not refused")
	}

	c.as("", "POST", "/api/v1/admin/users", imported).into(200, &again)
	if u := again.Users[0]; u.ID != id || !u.Erased || !u.Inactive || u.Name == "zelenka" || u.DisplayName != chat.ErasedDisplayName || u.Title != "" || u.ProfileVersion == 0 {
		t.Errorf("a repeated import returned %+v", u)
	}
	var ch chat.AdminChannel
	var page chat.MessagePage
	c.as("", "POST", "/api/v1/admin/channels", `{"name":"old","import_digest":"d"}`).into(201, &ch)
	batch := chat.ImportRequest{Messages: []chat.ImportMessage{{UserID: id, TS: 1e15, Text: "secret"}, {UserID: "Uann", TS: 1e15 + 1, Text: "kept"}}}
	c.as("", "POST", "/api/v1/admin/channels/"+string(ch.ID)+"/import", batch).into(200, &chat.ImportResponse{})
	c.as("", "POST", "/api/v1/admin/channels/"+string(ch.ID)+"/import/finish", nil).into(200, &ch)
	c.as("Uann", "GET", "/api/v1/channels/"+string(ch.ID)+"/messages?after=0", nil).into(200, &page)
	if len(page.Messages) != 2 || page.Messages[0].Text != "[erased]" || page.Messages[1].Text != "kept" {
		t.Errorf("a repeated import wrote %+v", page.Messages)
	}
}
