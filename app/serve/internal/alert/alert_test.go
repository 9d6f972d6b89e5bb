package alert_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"parley/app/serve/internal/alert"
)

// operator receives the messages of a tracker that checks every 15 s.
type operator struct {
	tracker alert.Tracker
	state   alert.State
	now     time.Time
}

// during lets time pass while the checks find problems, and returns the messages.
func (o *operator) during(d time.Duration, problems ...string) (got []alert.Message) {
	for end := o.now.Add(d); o.now.Before(end); o.now = o.now.Add(15 * time.Second) {
		o.tracker.Observe(problems, o.now)
		if m, next, due := o.tracker.Next(o.state, "chat", o.now); due {
			o.state, got = next, append(got, m)
		}
	}
	return got
}

func TestTracker_TellsOnceDailyAndAtTheEnd(t *testing.T) {
	o := &operator{tracker: alert.Tracker{After: time.Minute}, now: time.Unix(1e9, 0)}
	const down, late = "machine a is down; start it", "backups are late: "
	for _, step := range []struct {
		why      string
		lasts    time.Duration
		problems []string
		want     string
	}{
		{"a restart is too short", 45 * time.Second, []string{down}, ""},
		{"and so is not over either", time.Hour, nil, ""},
		{"a problem lasts", time.Hour, []string{down}, "has a problem: machine a is down"},
		{"it ends only briefly", 30 * time.Second, nil, ""},
		{"a day passes", 24 * time.Hour, []string{down}, "still has a problem: machine a is down"},
		{"another begins", time.Hour, []string{down, late + "5m"}, "has a problem: backups are late"},
		{"only its detail changes", time.Hour, []string{down, late + "1h"}, ""},
		{"one ends", time.Hour, []string{late + "2h"}, "has partly recovered"},
		{"all have ended", 48 * time.Hour, nil, "has recovered"},
	} {
		var subjects []string
		for _, m := range o.during(step.lasts, step.problems...) {
			subjects = append(subjects, strings.TrimPrefix(m.Subject, "Parley at chat "))
		}
		if got := strings.Join(subjects, "|"); got != step.want {
			t.Errorf("%s: got %q, want %q", step.why, got, step.want)
		}
	}
}

func TestTracker_ContinuesFromAnotherMachinesState(t *testing.T) {
	o := &operator{tracker: alert.Tracker{After: time.Minute}, now: time.Unix(1e9, 0)}
	o.during(time.Hour, "a", "b")
	o.tracker.Reset()
	if got := o.during(time.Hour, "a"); len(got) != 1 || !strings.HasPrefix(got[0].Text, "Ended:\n- b\n\nContinuing:\n- a\n") {
		t.Errorf("got %q", got)
	}
}

func TestTracker_BoundsAMessage(t *testing.T) {
	o := &operator{tracker: alert.Tracker{After: time.Minute}, now: time.Unix(1e9, 0)}
	problems := make([]string, 2000)
	for i := range problems {
		problems[i] = fmt.Sprint("problem ", i, ": ", strings.Repeat("é", 1000))
	}
	if got := o.during(2*time.Minute, problems...); len(got) != 1 || len(got[0].Text) > 16<<10 || !strings.Contains(got[0].Text, "more") {
		t.Errorf("got %d messages", len(got))
	}
}
