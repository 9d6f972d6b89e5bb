package drill

import (
	"strings"
	"testing"
)

func TestDeliveries_ChecksDetectEachViolation(t *testing.T) {
	list := strings.Fields
	earlier := deliveries{"old": {pushIDs: list("p1"), digests: []digest{{"m1", "old", "noon"}}}}
	for want, change := range map[string]deliveries{
		"":                           {"new": {pushIDs: []string{"p2", "p2"}, digests: []digest{{"m2", "new", ""}, {"m2", "new", ""}, {"m3", "new newer", ""}}}},
		"push for new was repeated":  {"new": {pushIDs: list("p2 p3")}},
		"email for new was repeated": {"new": {digests: []digest{{"m2", "new", ""}, {"m3", "new", ""}}}},
		`the same ID "p1"`:           {"new": {pushIDs: list("p1")}},
		`the same ID "m1"`:           {"new": {digests: []digest{{"m1", "new", ""}}}},
		"old was pushed":             {"old": {pushIDs: []string{"p1", "p1"}, digests: earlier["old"].digests}},
		"old was emailed":            {"old": {pushIDs: list("p1"), digests: []digest{{"m1", "old", "later"}}}},
	} {
		if _, ok := change["old"]; !ok {
			change["old"] = earlier["old"]
		}
		err := change.checkIDs()
		if err == nil {
			err = change.checkNotRepeated(earlier)
		}
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
