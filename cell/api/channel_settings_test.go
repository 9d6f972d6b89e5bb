package api_test

import (
	"slices"
	"strings"
	"testing"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestSettings_PermissionsAndRules(t *testing.T) {
	c := newCell(t)
	c.channel("caf\u00e9", false)
	ch := c.channel("news", false)
	m := string(c.post(ch.ID, "first").MessageID)
	for i, step := range []struct {
		user, request, body string
		want                int
	}{
		{"Ubob", "PATCH ", `{"topic":"x"}`, 403},
		{"Ubob", "POST /join", ``, 200},
		{"Ubob", "PATCH ", `{"topic":"x","name":"news"}`, 200},
		{"Ubob", "PATCH ", `{"name":"mine"}`, 403},
		{"Uann", "PATCH ", `{"name":"cafe\u0301","topic":"half done"}`, 409},
		{"Uann", "PATCH ", `{"name":"dm:1"}`, 400},
		{"Uann", "PATCH ", `{"name":"renamed"}`, 200},
		{"Uann", "PATCH ", `{"default":true}`, 403},
		{"Uann", "PATCH ", `{"posters":["Unobody"]}`, 400},
		{"Ubob", "PATCH ", `{"announcement":true}`, 403},
		{"Ubob", "POST /messages", `{"text":"x","client_msg_id":"k"}`, 201},

		{"Ubob", "PATCH ", `{"archived":true}`, 200},
		{"Ubob", "PATCH ", `{"archived":true}`, 200},
		{"Ubob", "POST /messages", `{"text":"x"}`, 409},
		{"Ubob", "POST /messages", `{"text":"x","client_msg_id":"k"}`, 201},
		{"Ubob", "PUT /messages/" + m + "/reactions/smile", ``, 409},
		{"Ubob", "GET /messages", ``, 200},
		{"Ucid", "POST /join", ``, 409},
		{"Uann", "PATCH ", `{"topic":"y"}`, 409},

		{"Uann", "PATCH ", `{"archived":false,"announcement":true,"posters":["Uann"]}`, 200},
		{"Ubob", "POST /messages", `{"text":"x"}`, 403},
		{"Ubob", "POST /messages", `{"text":"x","thread_root":"` + m + `","broadcast":true}`, 403},
		{"Ubob", "POST /messages", `{"text":"x","thread_root":"` + m + `"}`, 201},
		{"Ubob", "PUT /messages/" + m + "/reactions/smile", ``, 200},
		{"Ubob", "PATCH ", `{"topic":"y"}`, 403},
		{"Ubob", "PATCH ", `{"archived":true}`, 403},
		{"Uann", "POST /messages", `{"text":"x"}`, 201},
		{"Uroot", "POST /join", ``, 200},
		{"Uroot", "POST /messages", `{"text":"x"}`, 201},
		{"", "PATCH ", `{"posters":[],"default":true}`, 200},
		{"Uann", "POST /messages", `{"text":"x"}`, 403},
		{"Uroot", "PATCH ", `{"archived":true}`, 409},
	} {
		method, suffix, _ := strings.Cut(step.request, " ")
		if got := c.as(step.user, method, "/api/v1/channels/"+string(ch.ID)+suffix, step.body); got.status != step.want {
			t.Fatalf("step %d %+v: %d %s", i, step, got.status, got.body)
		}
	}
	c.as("Ucid", "GET", "/api/v1/channels/"+string(ch.ID), nil).into(200, &ch)
	if ch.Name != "renamed" || ch.Topic != "x" || ch.Archived || !ch.Announcement || !ch.Default {
		t.Errorf("final settings: %+v", ch)
	}
	c.channel("news", false) // the old name is free
	c.as("Uann", "POST", "/api/v1/channels", `{"name":"cafe\u0301"}`).fails(409, problem.Conflict, "")
}

func TestSettings_NewUsersJoinDefaultChannels(t *testing.T) {
	c := newCell(t)
	ch := c.channel("general", false)
	path := "/api/v1/channels/" + string(ch.ID)
	c.as("Uroot", "PATCH", "/api/v1/channels/"+string(c.channel("secret", true).ID), `{"default":true}`).fails(400, problem.Invalid, "default")
	c.as("Uroot", "PATCH", path, `{"default":true}`).into(200, &ch)
	c.post(ch.ID, "before")
	var made chat.PutUsersResponse
	c.as("Uroot", "POST", "/api/v1/admin/users", `{"users":[{"name":"dan"},{"name":"bob"}]}`).into(200, &made)
	dan := made.Users[0].ID
	c.post(ch.ID, "after")
	var members chat.MemberPage
	if c.as("Uann", "GET", path+"/members?ids=Ubob,"+string(dan), nil).into(200, &members); !slices.Equal(members.UserIDs, []topology.UserID{dan}) {
		t.Errorf("members %v, want only the new user", members.UserIDs)
	}
	var unread chat.UnreadResponse
	if c.as(string(dan), "GET", "/api/v1/unread", nil).into(200, &unread); len(unread.Channels) != 1 || unread.Channels[0].UnreadCount != 1 {
		t.Errorf("the new user's unread counts: %+v", unread)
	}
}
