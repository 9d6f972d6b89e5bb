package api_test

import (
	"strings"
	"testing"
	"time"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

func TestPreviewCommand_ShowsTheTimeAndChangesNothing(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch := c.channel("plans", false)
	c.as("Uann", "PATCH", "/api/v1/users/me", `{"time_zone":"Asia/Tokyo"}`).into(200, &chat.User{})
	date := time.Now().AddDate(0, 0, 10).Format(time.DateOnly)
	remind, pause, at := "mich alle 2 Wochen um 17 Uhr ab "+date+" Miete zahlen", "until "+date+" 5pm", date+"T08:00:00Z"
	for _, tc := range [][3]string{
		{"remind", remind, "reminder_preview Miete zahlen|" + at + "|Asia/Tokyo|weekly;interval=2|"},
		{"dnd", pause, "dnd_preview " + at + "|Asia/Tokyo"},
		{"remind", "list", " "},
		{"me", "waves", " "},
		{"deploy", "now", " "},
	} {
		var got chat.CommandResult
		c.as("Uann", "POST", "/api/v1/commands/preview", chat.RunCommandRequest{Command: tc[0], Text: tc[1]}).into(200, &got)
		if got.Code+" "+strings.Join(got.Args, "|") != tc[2] {
			t.Errorf("/%s %s: got %+v, want %q", tc[0], tc[1], got, tc[2])
		}
	}
	refused := c.slash("Uann", ch.ID, "/remind me every day at 9am until Friday to test")
	refused.fails(400, problem.Invalid, "text")
	if !strings.Contains(string(refused.body), `"code":"time_incomplete","args":["every day at 9am"]`) {
		t.Errorf("the refusal is %s", refused.body)
	}
	c.as("Uann", "POST", "/api/v1/scheduled", `{"kind":"reminder","text":"x","at":"`+at+`","repeat":"daily;days=mon"}`).fails(400, problem.Invalid, "repeat")
	var dnd chat.DND
	c.as("Uann", "GET", "/api/v1/users/me/dnd", nil).into(200, &dnd)
	if got := c.slash("Uann", ch.ID, "/remind liste").commandResult(); got.Code != "no_reminders" || dnd.Active {
		t.Fatalf("after previews and refusals, ann has %+v and %+v", got, dnd)
	}

	c.slash("Uann", ch.ID, "/remind "+remind).commandResult()
	got := c.slash("Uann", ch.ID, "/remind list").commandResult()
	if !strings.Contains(got.Text, "then every 2 weeks: Miete zahlen") || len(got.Args) != 3 || !strings.Contains(got.Args[2], date+"T17:00") {
		t.Errorf("the list is %+v", got)
	}
	c.slash("Uann", ch.ID, "/dnd "+pause).commandResult()
	c.as("Uann", "GET", "/api/v1/users/me/dnd", nil).into(200, &dnd)
	if !dnd.Active || dnd.SnoozeUntilTS.Time().UTC().Format(time.RFC3339) != at {
		t.Errorf("the pause is %+v, want it to end at %s", dnd, at)
	}
}
