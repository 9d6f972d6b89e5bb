package api_test

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// delete deletes a channel and checks the response status.
func (c *cell) delete(ch topology.ChannelID, query string, status int) answered {
	c.t.Helper()
	a := c.as("Uroot", "DELETE", "/api/v1/admin/channels/"+string(ch)+query, nil)
	if a.status != status {
		c.t.Fatalf("%s: %d %s, want %d", a.what, a.status, a.body, status)
	}
	return a
}

func TestDeleteChannel_HidesItFromAllUsers(t *testing.T) {
	c := newCell(t)
	ch := c.channel("lunch", false)
	first := c.post(ch.ID, "pumpkin soup")
	c.finds("Uann", "pumpkin", []string{"pumpkin soup"})
	c.as("Uann", "DELETE", "/api/v1/admin/channels/"+string(ch.ID), nil).fails(403, problem.Denied, "")
	c.delete(ch.ID, "", http.StatusNoContent)
	c.delete(ch.ID, "", http.StatusNoContent) // a retry after a lost response

	base := "/api/v1/channels/" + string(ch.ID)
	for _, user := range []string{"Uann", "Ubob", "Uroot"} {
		for _, r := range []struct {
			method, path string
			body         any
		}{
			{"GET", base, nil},
			{"GET", base + "/messages", nil},
			{"GET", base + "/messages/" + string(first.MessageID) + "/replies", nil},
			{"GET", base + "/members", nil},
			{"POST", base + "/messages", chat.PostRequest{Text: "still here?"}},
			{"POST", base + "/join", nil},
			{"POST", base + "/members", chat.MembersRequest{UserIDs: []topology.UserID{"Ubob"}}},
			{"POST", "/api/v1/admin/channels/" + string(ch.ID) + "/import", chat.ImportRequest{Messages: []chat.ImportMessage{{UserID: "Uann", TS: 1, Text: "old"}}}},
		} {
			if a := c.as(user, r.method, r.path, r.body); a.status != http.StatusNotFound && (user == "Uroot" || a.status != http.StatusForbidden) {
				t.Errorf("%s requested %s: %d %s", user, a.what, a.status, a.body)
			}
		}
	}
	var list chat.ChannelPage
	if c.as("Uroot", "GET", "/api/v1/channels", nil).into(200, &list); len(list.Channels) > 0 {
		t.Errorf("listed: %+v", list.Channels)
	}
	c.finds("Uann", "pumpkin", nil)

	again := c.channel("lunch", false)
	var page chat.MessagePage
	if c.as("Uann", "GET", "/api/v1/channels/"+string(again.ID)+"/messages", nil).into(200, &page); again.ID == ch.ID || len(page.Messages) > 0 {
		t.Errorf("new channel with the same name has messages %+v", page.Messages)
	}
	c.post(again.ID, "pumpkin pie")
	c.finds("Uann", "pumpkin", []string{"pumpkin pie"})
	c.delete("C0", "", http.StatusNotFound)
}

func TestDeleteChannel_RequiresTheExpectedRev(t *testing.T) {
	c := newCell(t)
	ch := c.channel("lunch", true)
	p := c.post(ch.ID, "one")
	c.delete(ch.ID, fmt.Sprint("?at_rev=", p.Rev-1), http.StatusConflict)
	p = c.post(ch.ID, "two") // the channel still accepts posts
	c.delete(ch.ID, fmt.Sprint("?at_rev=", p.Rev), http.StatusNoContent)
}

// A conditional deletion loses no acknowledged post: either the deletion is rejected or there was
// no post after its rev.
func TestDeleteChannel_WhileUsersPost(t *testing.T) {
	c := newCell(t)
	for round := range 12 {
		ch := c.channel(fmt.Sprint("busy-", round), false)
		p := c.post(ch.ID, "first")
		var wg sync.WaitGroup
		var mu sync.Mutex
		last := p.Rev
		for range 3 {
			wg.Go(func() {
				for range 4 {
					var got chat.Posted
					a := c.as("Uann", "POST", "/api/v1/channels/"+string(ch.ID)+"/messages", chat.PostRequest{Text: "more"})
					switch a.status {
					case http.StatusCreated:
						a.into(201, &got)
						mu.Lock()
						last = max(last, got.Rev)
						mu.Unlock()
					case http.StatusNotFound, http.StatusServiceUnavailable:
					default:
						t.Errorf("%s: %d %s", a.what, a.status, a.body)
					}
				}
			})
		}
		at := p.Rev + topology.Rev(round%3)
		a := c.as("Uroot", "DELETE", fmt.Sprint("/api/v1/admin/channels/", ch.ID, "?at_rev=", at), nil)
		wg.Wait()
		there := c.as("Uann", "GET", "/api/v1/channels/"+string(ch.ID), nil).status == http.StatusOK
		if a.status == http.StatusNoContent && last > at || there != (a.status == http.StatusConflict) {
			t.Errorf("round %d: deletion at rev %d returned %d; last acked rev %d; channel exists: %v", round, at, a.status, last, there)
		}
	}
}

func TestDeleteChannel_DuringAnImport(t *testing.T) {
	c := newCell(t)
	var ch chat.AdminChannel
	c.as("Uroot", "POST", "/api/v1/admin/channels", chat.AdminChannelRequest{Name: "old", ImportDigest: "d1"}).into(201, &ch)
	c.delete(ch.ID, "", http.StatusNoContent)
	var again chat.AdminChannel
	if c.as("Uroot", "POST", "/api/v1/admin/channels", chat.AdminChannelRequest{Name: "old", ImportDigest: "d1"}).into(201, &again); again.ID == ch.ID {
		t.Error("the import reused a deleted channel")
	}
}

func TestWorkspaceOrder_Deletes(t *testing.T) {
	c := newCell(t)
	ch := c.channel("lunch", false)
	order := func(epoch, generation int, state string, want int) {
		t.Helper()
		body := fmt.Sprintf(`{"epoch":%d,"generation":%d,"slug":"w","name":"W","state":%q}`, epoch, generation, state)
		if a := c.ask(c.control, "PUT", "/internal/v1/workspaces/W1", body); a.status != want {
			t.Errorf("%s: %d %s, want %d", body, a.status, a.body, want)
		}
	}
	order(3, 1, "deleted", http.StatusConflict)
	order(4, 1, "gone", http.StatusBadRequest)
	order(4, 1, "deleted", http.StatusNoContent)
	order(4, 1, "deleted", http.StatusNoContent)
	order(3, 1, "open", http.StatusConflict)
	c.epoch = "4"
	a := c.as("Uann", "GET", "/api/v1/channels/"+string(ch.ID), nil)
	if a.status != http.StatusMisdirectedRequest || a.header.Get("Parley-Epoch") != "0" {
		t.Errorf("%d at epoch %s", a.status, a.header.Get("Parley-Epoch"))
	}
	order(5, 5, "open", http.StatusNoContent)
	c.epoch = "5"
	_, err := c.rows.PutUsers(t.Context(), topology.Place{Workspace: "W1", Generation: 5}, []directory.User{{ID: "Uann", Name: "ann"}})
	c.check(err)
	c.as("Uann", "GET", "/api/v1/channels/"+string(ch.ID), nil).fails(404, problem.NotFound, "")
	c.post(c.channel("lunch", false).ID, "anew")
}
