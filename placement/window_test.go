package placement_test

import (
	"testing"
	"time"

	"parley/placement"
)

func TestWindow(t *testing.T) {
	for _, tc := range []struct {
		window, at string // in 2026; 5 January is a Monday
		open       bool
	}{
		{"22:00-06:00", "05 Jan 23:00", true},
		{"22:00-06:00", "05 Jan 05:59", true},
		{"22:00-06:00", "05 Jan 06:00", false},
		{"9:00-17:30", "05 Jan 17:29", true},
		{"9:00-17:30", "05 Jan 17:30", false},
		{"Sat,Sun 00:00-24:00", "10 Jan 00:00", true},
		{"Sat,Sun 00:00-24:00", "11 Jan 23:59", true},
		{"Sat,Sun 00:00-24:00", "12 Jan 00:00", false},
		{"friday 22:00-06:00", "10 Jan 05:00", true},
		{"friday 22:00-06:00", "09 Jan 05:00", false},
		{"Sat 22:00-00:00", "11 Jan 00:00", false},
	} {
		w, err := placement.ParseWindow(tc.window)
		if err != nil {
			t.Errorf("%s: %v", tc.window, err)
			continue
		}
		at, err := time.Parse("02 Jan 15:04 2006", tc.at+" 2026")
		if err != nil {
			t.Fatal(err)
		}
		if got := w.Open(at.In(time.FixedZone("CET", 3600))); got != tc.open {
			t.Errorf("%s on %s: %v", tc.window, tc.at, got)
		}
	}
	for _, bad := range []string{"", "22:00", "22-06", "22:00-06:0", "25:00-26:00", "08:60-09:00", "06:00-06:00", "24:00-06:00", "Caturday 06:00-07:00", "Sat,,Sun 06:00-07:00", "-1:00-02:00", "22:00-06:00 Sat"} {
		if w, err := placement.ParseWindow(bad); err == nil {
			t.Errorf("%q parsed as %+v, want an error", bad, w)
		}
	}
}
