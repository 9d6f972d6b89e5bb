package scheduler

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"parley/cell/internal/command"
	"parley/cell/internal/route"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// The result of /remind list has at most listedReminders lines, with listedRunes of each text.
const listedReminders, listedRunes = 20, 100

// remindCommand implements /remind.
type remindCommand struct {
	service *Service
	router  *route.Router
	parser  func() *phraseParser
}

func (c remindCommand) builtin() command.Builtin {
	return command.Builtin{Name: "remind", Description: "Set a reminder, or list your reminders", Usage: "me or #channel, what and when; or list", Guests: true, Run: c.run}
}

func (c remindCommand) run(ctx context.Context, in command.Invocation) (chat.CommandResult, error) {
	recipient := word.FindString(in.Text)
	var target topology.ChannelID
	args, link := in.Text, ""
	switch lower := strings.ToLower(recipient); {
	case in.Text == "", strings.EqualFold(in.Text, "help"):
		return chat.CommandResult{}, in.UsageError()
	case strings.EqualFold(in.Text, "list"):
		return c.list(ctx, in)
	case lower == "me", lower == "@"+strings.ToLower(in.User.Name):
		args = in.Text[len(recipient):]
	case strings.HasPrefix(lower, "@"), strings.HasPrefix(lower, "<@"):
		return chat.CommandResult{}, problem.New(problem.Invalid, "you can remind yourself or a channel; to remind another user, schedule a direct message")
	case command.StartsWithChannel(in.Text):
		ch, rest, err := command.CutChannel(ctx, c.router, in.Caller, in.Text)
		if err != nil {
			return chat.CommandResult{}, err
		}
		target, args, link = ch.ID, rest, "<#"+string(ch.ID)+"|"+ch.Name+">"
	}
	zone := c.service.zoneOf(in.User)
	r, err := c.parser().parseReminder(strings.TrimSpace(args), c.service.deps.Now(), zone)
	if err != nil {
		return chat.CommandResult{}, err
	}
	r.ChannelID, r.ClientMsgID = target, in.Key
	item, err := c.service.Create(ctx, in.Caller.Place, in.Caller.User, r)
	if err != nil {
		return chat.CommandResult{}, err
	}
	text := fmt.Sprintf("Set a reminder%s for %s: %s", prefixed(" in ", link), formatSchedule(item, zone), item.Text)
	return chat.CommandResult{Code: "reminder_set", Text: text, Args: []string{item.Text, item.At.Time().Format(time.RFC3339), item.TimeZone, item.Repeat, link}}, nil
}

func (c remindCommand) list(ctx context.Context, in command.Invocation) (chat.CommandResult, error) {
	items, err := c.service.List(ctx, in.Caller.Place, in.Caller.User)
	items = slices.DeleteFunc(items, func(item chat.Scheduled) bool { return item.Kind != chat.ScheduledReminder })
	if err != nil || len(items) == 0 {
		return chat.CommandResult{Code: "no_reminders", Text: "You have no reminders."}, err
	}
	var lines strings.Builder
	for _, item := range items[:min(len(items), listedReminders)] {
		when, text := formatSchedule(item, c.service.zoneOf(in.User)), strings.Join(strings.Fields(item.Text), " ")
		if item.ChannelID != "" {
			when += " in <#" + string(item.ChannelID) + ">"
		}
		if item.State == chat.ScheduledFailed {
			when += ", failed"
		}
		fmt.Fprintf(&lines, "• %s:%s%s\n", when, prefixed(" ", fmt.Sprintf("%.*s", listedRunes, text)), prefixed(" ", item.Link))
	}
	if len(items) > listedReminders {
		fmt.Fprintf(&lines, "• … (+%d)\n", len(items)-listedReminders)
	}
	return chat.CommandResult{
		Code: "reminders", Text: "Your reminders:\n" + lines.String() + "To change or delete one, open Scheduled in the sidebar.", Args: []string{lines.String()},
	}, nil
}

func formatSchedule(item chat.Scheduled, zone *time.Location) string {
	repeats := map[string]string{chat.RepeatDaily: "day", chat.RepeatWeekdays: "weekday", chat.RepeatWeekly: "week", chat.RepeatMonthly: "month"}
	return formatTime(item.At.Time(), zone) + prefixed(", then every ", repeats[item.Repeat])
}

// prefixed returns prefix and text, or "" if text is empty.
func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}
