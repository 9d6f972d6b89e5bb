package api_test

import (
	"fmt"
	"testing"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestAmendments_OverHTTP(t *testing.T) {
	c := newCell(t)
	ch := c.channel("amended", false)
	base := "/api/v1/channels/" + string(ch.ID)
	posted := c.post(ch.ID, "typo")
	path := base + "/messages/" + string(posted.MessageID)
	amend := func(user, method, suffix string, body any) (out chat.Amended) {
		t.Helper()
		for _, changed := range []bool{true, false} {
			if c.as(user, method, path+suffix, body).into(200, &out); out.Changed != changed {
				t.Errorf("%s %s: changed is %t", method, suffix, out.Changed)
			}
		}
		return out
	}
	c.as("Ubob", "PUT", path+"/pin", nil).fails(403, problem.Denied, "")
	c.as("Ubob", "POST", base+"/join", "{}").into(200, &chat.MembershipResponse{})
	edit := amend("Uann", "PATCH", "", chat.EditRequest{Text: "fixed", Version: posted.Rev})
	amend("Ubob", "PUT", "/reactions/thumbsup", nil)
	amend("Ubob", "DELETE", "/reactions/+1", nil)
	amend("Ubob", "PUT", "/reactions/wave::skin-tone-3", nil)
	c.as("Ubob", "PUT", path+"/pin", nil, "Idempotency-Key", "k").into(200, &chat.Amended{})

	c.as("Ubob", "DELETE", path+"/pin", nil, "Idempotency-Key", "k").fails(409, problem.Conflict, "")
	c.as("Uann", "PATCH", path, chat.EditRequest{Text: "stale", Version: posted.Rev}).fails(409, problem.Conflict, "version")
	c.as("Uann", "PATCH", path, chat.EditRequest{Text: " "}).fails(400, problem.Invalid, "text")
	c.as("Uann", "PUT", path+"/reactions/no-such-emoji", nil).fails(400, problem.Invalid, "name")
	c.as("Ubob", "PATCH", path, chat.EditRequest{Text: "mine"}).fails(403, problem.Denied, "")
	c.as("Ubob", "DELETE", path, nil).fails(403, problem.Denied, "")
	other := c.post(c.channel("other", false).ID, "elsewhere")
	c.as("Uann", "DELETE", base+"/messages/"+string(other.MessageID), nil).fails(404, problem.NotFound, "")
	var pins chat.MessagePage
	c.as("Uann", "GET", base+"/pins", nil).into(200, &pins)
	if m := pins.Messages[0]; m.Text != "fixed" || m.Version != edit.Rev || m.EditedTS == nil || m.PinnedBy != "Ubob" || fmt.Sprint(m.Reactions) != "[{wave::skin-tone-3 1 [Ubob]}]" {
		t.Errorf("pinned message: %+v", m)
	}

	amend("Uroot", "DELETE", "", nil) // an admin who is not a member
	c.as("Uann", "PATCH", path, chat.EditRequest{Text: "back"}).fails(404, problem.NotFound, "")
	c.as("Uann", "PUT", path+"/reactions/tada", nil).fails(404, problem.NotFound, "")
	var m chat.Message
	c.as("Uann", "GET", path, nil).into(200, &m)
	c.as("Uann", "GET", base+"/pins", nil).into(200, &pins)
	if !m.Deleted || m.Text != "" || m.Reactions != nil || len(pins.Messages) != 0 {
		t.Errorf("after the deletion: %+v, pins %+v", m, pins)
	}
}

func TestBroadcast_ChangesReachBothMessages(t *testing.T) {
	c := newCell(t)
	ch := c.channel("broadcasts", false)
	base := "/api/v1/channels/" + string(ch.ID) + "/messages"
	root := c.post(ch.ID, "root").MessageID
	get := func(id topology.MessageID) (m chat.Message) {
		c.as("Uann", "GET", base+"/"+string(id), nil).into(200, &m)
		return m
	}
	c.as("Uann", "POST", base, chat.PostRequest{Text: "all", Broadcast: true}).fails(400, problem.Invalid, "broadcast")
	for i := range uint64(2) {
		var reply chat.Posted
		var page chat.MessagePage
		c.as("Uann", "POST", base, chat.PostRequest{Text: "all", ThreadRoot: &root, Broadcast: true}).into(201, &reply)
		c.as("Uann", "GET", base, nil).into(200, &page)
		shown := page.Messages[0]
		if *shown.BroadcastOf != (chat.MessageRef{MessageID: reply.MessageID, ThreadRoot: root}) || shown.Imported || !get(reply.MessageID).Broadcast {
			t.Fatalf("the copy is %+v", shown)
		}
		ids := []topology.MessageID{reply.MessageID, shown.MessageID}
		c.as("Uann", "PATCH", base+"/"+string(ids[i]), chat.EditRequest{Text: "edited"}).into(200, &chat.Amended{})
		if m := get(ids[1-i]); m.Text != "edited" {
			t.Errorf("after the edit: %+v", m)
		}
		c.as("Uann", "DELETE", base+"/"+string(ids[i]), nil).into(200, &chat.Amended{})
		if m := get(ids[1-i]); !m.Deleted || get(root).DeletedReplyCount != i+1 {
			t.Errorf("after the deletion: %+v under %+v", m, get(root))
		}
	}
}
