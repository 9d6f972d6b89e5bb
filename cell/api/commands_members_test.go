package api_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func (c *cell) groupOf(handle string, members ...topology.UserID) (g chat.UserGroup) {
	c.t.Helper()
	c.as("Uroot", "POST", adminGroups, chat.UserGroupRequest{Handle: &handle, AddUserIDs: members}).into(201, &g)
	return g
}

func (c *cell) checkChannelMembers(ch topology.ChannelID, want ...topology.UserID) {
	c.t.Helper()
	var page chat.MemberPage
	if c.as("Uann", "GET", "/api/v1/channels/"+string(ch)+"/members", nil).into(200, &page); !slices.Equal(page.UserIDs, want) {
		c.t.Errorf("members %v, want %v", page.UserIDs, want)
	}
}

func TestCommands_InviteAddsAGroup(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	oncall := c.groupOf("oncall", "Uann", "Ubob", "Ucid")
	for name, typed := range map[string]string{"a": "@oncall", "b": "@OnCall, @bob to #b", "c": "<@" + oncall.ID + ">"} {
		ch := c.channel(name, false).ID
		if got := c.slash("Uann", ch, "/invite "+typed).commandResult(); !strings.Contains(got.Text, oncall.ID) {
			t.Errorf("%s: %+v", typed, got)
		}
		c.checkChannelMembers(ch, "Uann", "Ubob", "Ucid")
	}
}

func TestCommands_InviteNamesTheGuestsThatItSkips(t *testing.T) {
	t.Parallel()
	w := newGuestFixture(t)
	w.groupOf("vendors", "Ubob", "Ugus")
	ch := w.channel("incident", false).ID
	if got := w.slash("Uann", ch, "/invite @vendors").commandResult(); !strings.Contains(got.Text, "except for <@Ugus>") {
		t.Errorf("result %+v", got)
	}
	w.checkChannelMembers(ch, "Uann", "Ubob")
}

func TestCommands_RemoveAndArchive(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	secret := c.channel("secret", true).ID
	c.addMembers(secret, "Ubob", "Ucid")
	c.slash("Ubob", secret, "/remove @ann").fails(403, problem.Denied, "")
	for range 2 {
		c.slash("Uann", secret, "/remove @bob", withCommandKey).commandResult()
	}
	for _, typed := range []string{"/remove", "/remove @bob", "/remove @ann", "/remove @cid @bob", "/archive #other"} {
		c.slash("Uann", secret, typed).fails(400, problem.Invalid, "text")
	}
	c.checkChannelMembers(secret, "Uann", "Ucid")
	c.slash("Uann", secret, "/archive").commandResult()
	var ch chat.Channel
	if c.as("Uann", "GET", "/api/v1/channels/"+string(secret), nil).into(200, &ch); !ch.Archived {
		t.Error("the channel is not archived")
	}
}

func TestCommands_ErrorsHaveCodes(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general := c.channel("general", false).ID
	c.addMembers(general, "Ubob")
	c.channel("lobby", false)
	c.groupOf("empty")
	c.slash("Uann", c.channel("old", false).ID, "/archive").commandResult()
	check := func(ch topology.ChannelID, typed, want string) {
		t.Helper()
		var got struct {
			Code string   `json:"code"`
			Args []string `json:"args"`
		}
		body := c.slash("Ubob", ch, typed).body
		c.check(json.Unmarshal(body, &got))
		if !slices.Equal(append([]string{got.Code}, got.Args...), strings.Fields(want)) {
			t.Errorf("%s: %s, want %s", typed, body, want)
		}
	}
	for typed, want := range map[string]string{
		"/invite @niemand":    "no_user niemand",
		"/msg @empty hello":   "no_user empty",
		"/invite @empty":      "group_empty",
		"/join #nix":          "no_channel nix",
		"/join #old":          "channel_archived old",
		"/invite @cid #lobby": "invite_denied",
		"/msg #lobby hello":   "post_denied",
		"/remove @ann":        "remove_denied",
		"/remove @cid":        "not_member cid",
	} {
		check(general, typed, want)
	}
	dm := c.slash("Ubob", general, "/dm @ann").commandResult().OpenChannelID
	for _, typed := range []string{"/invite @cid", "/remove @ann", "/archive"} {
		check(dm, typed, "direct_conversation")
	}
}
