package chat

import "parley/internal/topology"

// Limits of scheduled messages and reminders.
const (
	ScheduledPerUserMax = 200 // including failed ones
	ScheduledYearsMax   = 2   // how far ahead a time may be
	ReminderRunesMax    = 4000
)

// The values of Scheduled.Kind.
const (
	ScheduledMessage  = "message"
	ScheduledReminder = "reminder"
)

// The values of Scheduled.State.
const (
	ScheduledPending = "pending"
	ScheduledSending = "sending"
	ScheduledFailed  = "failed"
)

// The simple values of Scheduled.Repeat. It can also be a rule such as "weekly;interval=2;days=mon,thu".
const (
	RepeatNever    = "never"
	RepeatDaily    = "daily"
	RepeatWeekdays = "weekdays"
	RepeatWeekly   = "weekly"
	RepeatMonthly  = "monthly"
)

// LocalTimeLayout is the layout of a date and time in the user's time zone.
const LocalTimeLayout = "2006-01-02T15:04"

// Scheduled is a scheduled message or a reminder. Only its author can see it.
type Scheduled struct {
	ID         string             `json:"id"`
	Kind       string             `json:"kind" enum:"message,reminder"`
	ChannelID  topology.ChannelID `json:"channel_id,omitempty" doc:"absent for a personal reminder"`
	ThreadRoot topology.MessageID `json:"thread_root,omitempty"`
	Broadcast  bool               `json:"broadcast,omitempty"`
	Text       string             `json:"text"`
	Link       string             `json:"link,omitempty" doc:"the link to the message that a reminder is about"`
	At         Timestamp          `json:"at" format:"date-time" doc:"when it is due next"`
	LocalTime  string             `json:"local_time" doc:"at, in time_zone"`
	TimeZone   string             `json:"time_zone" doc:"the time zone in the author's profile, or UTC"`
	Repeat     string             `json:"repeat" doc:"never, daily, weekdays, weekly, monthly or a rule such as weekly;interval=2;days=mon,thu"`
	State      string             `json:"state" enum:"pending,sending,failed"`
	Reason     string             `json:"reason,omitempty" doc:"why it failed"`
	CreatedTS  Timestamp          `json:"created_ts,omitempty" format:"date-time"`
}

// ScheduleRequest schedules a message or a reminder. It needs either At or LocalTime.
type ScheduleRequest struct {
	Kind        string             `json:"kind" enum:"message,reminder"`
	ChannelID   topology.ChannelID `json:"channel_id,omitempty" doc:"where to post; omit it for a personal reminder"`
	ThreadRoot  topology.MessageID `json:"thread_root,omitempty"`
	Broadcast   bool               `json:"broadcast,omitempty" doc:"also show the reply in the channel"`
	Text        string             `json:"text,omitempty"`
	Rich        *Rich              `json:"rich,omitempty" doc:"only for a bot's message; replaces text, and a later change of text removes it"`
	About       *ReminderSubject   `json:"about,omitempty" doc:"the message that a personal reminder links to"`
	At          *Timestamp         `json:"at,omitempty" format:"date-time"`
	LocalTime   string             `json:"local_time,omitempty" doc:"a time in the time zone of the caller's profile, such as 2027-03-01T09:00"`
	Repeat      string             `json:"repeat,omitempty" maxLength:"80" doc:"only for a reminder: never, daily, weekdays, weekly, monthly or a rule such as weekly;interval=2;days=mon,thu"`
	ClientMsgID string             `json:"client_msg_id,omitempty" doc:"idempotency key; it counts until the item is sent or canceled"`
}

// ReminderSubject is the message that a reminder is about.
type ReminderSubject struct {
	ChannelID topology.ChannelID `json:"channel_id"`
	MessageID topology.MessageID `json:"message_id"`
	Origin    string             `json:"origin,omitempty" maxLength:"300" doc:"the web client's origin, for the link; the default is the cell's public URL"`
}

// UpdateScheduledRequest changes the fields that are present. A new time also retries a failed item.
type UpdateScheduledRequest struct {
	Text      *string    `json:"text,omitempty"`
	At        *Timestamp `json:"at,omitempty" format:"date-time"`
	LocalTime string     `json:"local_time,omitempty" doc:"a time in the time zone of the caller's profile, such as 2027-03-01T09:00"`
	Repeat    string     `json:"repeat,omitempty" maxLength:"80" doc:"only for a reminder: never, daily, weekdays, weekly, monthly or a rule such as weekly;interval=2;days=mon,thu"`
}

// ScheduledPage is a page of a user's scheduled messages and reminders, earliest first.
type ScheduledPage struct {
	Items   []Scheduled `json:"items"`
	Next    string      `json:"next,omitempty"`
	HasMore bool        `json:"has_more"`
}
