package api_test

import (
	"strings"
	"testing"

	"parley/internal/wire/chat"
)

func TestRemind_SetsAndListsReminders(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch := c.channel("plans", false)
	c.as("Uann", "PATCH", "/api/v1/users/me", `{"time_zone":"Asia/Tokyo"}`).into(200, &chat.User{})
	if got := c.slash("Uann", ch.ID, "/remind list").commandResult(); got.Code != "no_reminders" {
		t.Errorf("an empty list gives %+v", got)
	}
	for range 2 { // the second is a retry
		c.slash("Uann", ch.ID, "/remind me in 20 minutes to stretch", withCommandKey).commandResult()
	}
	got := c.slash("Uann", ch.ID, "/remind #plans to post an update in 3 days at 9am").commandResult()
	if want := "at 09:00 (Asia/Tokyo): post an update"; !strings.Contains(got.Text, "|plans>") || !strings.HasSuffix(got.Text, want) {
		t.Errorf("the confirmation is %q", got.Text)
	}
	for typed, want := range map[string]string{
		"/remind": "usage", "/remind me to call": "cannot find a time", "/remind me yesterday to call": "in the past",
		"/remind @bob tomorrow to call": "yourself or a channel", "/remind #nowhere tomorrow to call": "no channel #nowhere",
	} {
		if got := c.slash("Uann", ch.ID, typed); got.status != 400 || !strings.Contains(string(got.body), want) {
			t.Errorf("%s: %d %s, want %q", typed, got.status, got.body, want)
		}
	}
	var page chat.ScheduledPage
	c.as("Uann", "GET", "/api/v1/scheduled", nil).into(200, &page)
	if len(page.Items) != 2 || page.Items[0].Text != "stretch" || page.Items[0].ChannelID != "" || page.Items[1].ChannelID != ch.ID {
		t.Fatalf("ann has %+v", page.Items)
	}
	c.as("Uann", "PATCH", "/api/v1/scheduled/"+page.Items[0].ID, `{"text":"walk","repeat":"weekly"}`).into(200, &chat.Scheduled{})
	if status := c.as("Uann", "DELETE", "/api/v1/scheduled/"+page.Items[1].ID, nil).status; status != 204 {
		t.Errorf("canceling returned %d", status)
	}
	if got := c.slash("Uann", ch.ID, "/remind list").commandResult(); strings.Count(got.Text, "•") != 1 || !strings.Contains(got.Text, "then every week: walk") {
		t.Errorf("the list is %q", got.Text)
	}
	c.checkPosted("Uann", ch.ID)
}
