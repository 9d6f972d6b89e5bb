package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

const exportsPath = "/api/v1/admin/exports"

// asAdmin is like as, with an admin's token for any user.
func (c *cell) asAdmin(user, method, path string, body any) answered {
	c.t.Helper()
	return c.as(user, method, path, body, cellapi.HeaderRole, "admin", cellapi.HeaderPlain, "1")
}

func (c *cell) startExport(user string, private bool) string {
	c.t.Helper()
	var e chat.Export
	c.asAdmin(user, "POST", exportsPath, chat.ExportRequest{Private: private}).into(201, &e)
	return e.ID
}

func TestExport_Permissions(t *testing.T) {
	c := newCell(t)
	_, err := c.rows.PutUsers(t.Context(), place, []directory.User{{ID: "Uboss", Name: "boss", Admin: true, Owner: true}})
	c.check(err)
	c.channel("open", false)
	secret, _ := c.secretChannel(1)
	file := c.upload("Uann", "plan.txt", "the plan")
	c.postFiles("Uann", secret.ID, "", file.ID).into(201, &chat.Posted{})
	var dm chat.Channel
	c.as("Uann", "POST", "/api/v1/dms", `{"user_ids":["Ubob"]}`).into(200, &dm)
	c.post(dm.ID, "between us")

	for _, user := range []string{"Uroot", ""} {
		c.asAdmin(user, "POST", exportsPath, chat.ExportRequest{Private: true}).fails(403, problem.Denied, "")
	}
	// statuses returns the number of listed channels, and the status of each read of private data.
	statuses := func(user, id string) (out [5]int) {
		one := exportsPath + "/" + id + "/channels"
		if a := c.asAdmin(user, "GET", one, nil); a.status == 200 {
			var page chat.ExportChannelPage
			a.into(200, &page)
			out[0] = len(page.Channels)
		}
		for i, path := range []string{
			one + "/" + string(secret.ID) + "/messages", one + "/" + string(secret.ID) + "/members", one + "/" + string(dm.ID) + "/messages",
		} {
			out[i+1] = c.asAdmin(user, "GET", path, nil).status
		}
		out[4] = c.asAdmin(user, "GET", "/api/v1/files/"+string(file.ID)+"/content?export="+id, nil).status
		return out
	}
	public, private, refused := c.startExport("Uboss", false), c.startExport("Uboss", true), [5]int{0, 403, 403, 403, 403}
	forged := strings.Join(append(strings.Split(private, ".")[:2], strings.Split(public, ".")[2]), ".")
	for _, tc := range []struct {
		name, user, id string
		want           [5]int
	}{
		{"a private export", "Uboss", private, [5]int{3, 200, 200, 200, 200}},
		{"a public export", "Uboss", public, [5]int{1, 404, 404, 404, 404}},
		{"another admin", "Uroot", private, refused},
		{"a service token", "", private, refused},
		{"a changed ID", "Uboss", forged, refused},
	} {
		if got := statuses(tc.user, tc.id); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
	audit := string(c.asAdmin("Uroot", "GET", "/api/v1/admin/audit", nil).body)
	if strings.Count(audit, `"export.start"`) != 1 || strings.Count(audit, `"export.start_private"`) != 1 {
		t.Errorf("the audit log does not have each export once: %s", audit)
	}
	c.fileClock.Store(int64(chat.ExportLife + time.Minute))
	if got := statuses("Uboss", private); got != refused {
		t.Errorf("an expired export: %v, want %v", got, refused)
	}
}

// Pages end between threads and inside them. Each message appears once, and later ones not at all.
func TestExport_Paging(t *testing.T) {
	c := newCell(t)
	ch := c.channel("busy", false)
	var want []string
	post := func(root *topology.MessageID, size int) topology.MessageID {
		var done chat.Posted
		label := fmt.Sprintf("%d ", len(want))
		c.as("Uann", "POST", "/api/v1/channels/"+string(ch.ID)+"/messages", chat.PostRequest{Text: label + strings.Repeat("x", size), ThreadRoot: root}).into(201, &done)
		want = append(want, label)
		return done.MessageID
	}
	var root topology.MessageID
	for range 60 {
		root = post(nil, 1)
		post(&root, 1)
	}
	for range 30 {
		post(&root, 39_000)
	}
	root = post(nil, 1)
	id, included := c.startExport("Uroot", false), len(want)
	post(&root, 1)
	post(nil, 1)

	var got []string
	pages := 0
	for after := ""; pages == 0 || after != ""; pages++ {
		var page chat.ExportMessagePage
		c.asAdmin("Uroot", "GET", exportsPath+"/"+id+"/channels/"+string(ch.ID)+"/messages?after="+after, nil).into(200, &page)
		for _, m := range page.Messages {
			got = append(got, strings.TrimRight(m.Text, "x"))
		}
		after = page.Next
	}
	if !slices.Equal(got, want[:included]) || pages < 4 {
		t.Errorf("%d pages have %q, want at least 4 with %q", pages, got, want[:included])
	}
	c.asAdmin("Uroot", "GET", exportsPath+"/"+id+"/channels/"+string(ch.ID)+"/messages?after=junk", nil).fails(400, problem.Invalid, "after")
}
