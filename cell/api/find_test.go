package api_test

import (
	"slices"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/wire/chat"
)

// TestUsers_Search checks user lookup, which lets a client show a message's author without
// listing all users.
func TestUsers_Search(t *testing.T) {
	c := newCell(t)
	_, err := c.rows.PutUsers(t.Context(), place, []directory.User{{ID: "Uzoe", Name: "zoe", DisplayName: "Zoë Annan-Smith"}})
	c.check(err)
	for query, want := range map[string][]string{
		"ids=Ubob,Uann,Unobody": {"bob", "ann"},
		"q=ann":                 {"ann", "zoe"},
		"q=ANN&limit=1":         {"ann"},
		"q=ZO%C3%AB+smi":        {"zoe"},
		"q=nn":                  {},
		"q=%25":                 {},
	} {
		var page chat.UserPage
		c.as("Ubob", "GET", "/api/v1/users?"+query, nil).into(200, &page)
		got := []string{}
		for _, u := range page.Users {
			got = append(got, u.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", query, got, want)
		}
	}
}

// TestChannels_Search checks filtering by membership (for the sidebar) and by partial name (for
// the channel browser).
func TestChannels_Search(t *testing.T) {
	c := newCell(t)
	for _, name := range []string{"deploys", "general", "old_deploys"} {
		c.channel(name, false)
	}
	c.as("Ubob", "POST", "/api/v1/channels", `{"name":"own"}`).into(201, &chat.Channel{})
	for query, want := range map[string][]string{
		"mine=true":        {"own"},
		"q=deploy":         {"deploys", "old_deploys"},
		"q=Deploy&limit=1": {"deploys"},
		"q=_":              {"old_deploys"},
		"q=%25":            {},
	} {
		var page chat.ChannelPage
		c.as("Ubob", "GET", "/api/v1/channels?"+query, nil).into(200, &page)
		got := []string{}
		for _, ch := range page.Channels {
			got = append(got, ch.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", query, got, want)
		}
	}
}

// TestHistory_JumpsToADate jumps to a date.
func TestHistory_JumpsToADate(t *testing.T) {
	c := newCell(t)
	ch := c.channel("general", false)
	var times []chat.Timestamp
	for _, text := range []string{"one", "two", "three", "four", "five"} {
		times = append(times, c.post(ch.ID, text).TS)
	}
	soon := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	for query, want := range map[string][]string{
		"after=" + times[2].String():  {"three", "four", "five"},
		"before=" + times[2].String(): {"two", "one"},
		"after=2020-01-01&limit=2":    {"one", "two"},
		"before=2020-01-01":           {},
		"after=" + soon:               {},
	} {
		var page chat.MessagePage
		c.as("Uann", "GET", "/api/v1/channels/"+string(ch.ID)+"/messages?"+query, nil).into(200, &page)
		got := []string{}
		for _, m := range page.Messages {
			got = append(got, m.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", query, got, want)
		}
	}
}
