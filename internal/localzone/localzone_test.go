package localzone_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"parley/internal/localzone"
)

func TestName(t *testing.T) {
	for tz, want := range map[string]string{
		"Asia/Kolkata": "Asia/Kolkata", ":/usr/share/zoneinfo/Europe/Berlin": "Europe/Berlin", "nonsense": "Etc/GMT", "": "Etc/GMT",
	} {
		t.Setenv("TZ", tz)
		got := localzone.Name()
		if _, err := time.LoadLocation(got); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("TZ=%s: got %q (%v), want %s", tz, got, err, want)
		}
	}
}
