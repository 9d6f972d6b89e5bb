package directory

import (
	"time"

	"parley/cell/dnd"
)

// Profile holds the fields, other than the display name, that users set for themselves.
type Profile struct {
	Version  int64 // incremented by every change, including one to the display name
	Title    string
	TimeZone string // IANA name; empty if unknown
	Status   CustomStatus
	Away     bool         // the user appears away even while active
	DND      dnd.Settings // evaluated in TimeZone; see dnd.Evaluator
}

// CustomStatus is the text and emoji shown next to a user's name.
type CustomStatus struct {
	Text, Emoji string
	Expires     int64 // µs; 0 means never
}

// At returns s, or the empty status if s has expired by now.
func (s CustomStatus) At(now time.Time) CustomStatus {
	if s.Expires != 0 && s.Expires <= now.UnixMicro() || s.Text == "" && s.Emoji == "" {
		return CustomStatus{}
	}
	return s
}
