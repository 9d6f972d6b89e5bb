package drill

import (
	"strings"
	"testing"
)

func TestDeliveries_ChecksDetectEachViolation(t *testing.T) {
	list := strings.Fields
	earlier := deliveries{"old": {pushIDs: list("p1"), mailIDs: list("m1"), mailDates: list("noon")}}
	for want, change := range map[string]deliveries{
		"":                 {"new": {pushIDs: list("p2 p2"), mailIDs: list("m2 m2")}},
		`IDs: ["p2" "p3"]`: {"new": {pushIDs: list("p2 p3")}},
		`IDs: ["m2" "m3"]`: {"new": {mailIDs: list("m2 m3")}},
		`the same ID "p1"`: {"new": {pushIDs: list("p1")}},
		"old was pushed":   {"old": {pushIDs: list("p1 p1"), mailIDs: list("m1"), mailDates: list("noon")}},
		"old was emailed":  {"old": {pushIDs: list("p1"), mailIDs: list("m1"), mailDates: list("later")}},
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
