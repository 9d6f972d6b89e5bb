package drill

import (
	"strings"
	"testing"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
)

func TestUnexpectedEvents(t *testing.T) {
	began := time.Now()
	event := func(second int, kind, target, state, cause string) *controlv1.ClusterEvent {
		at := began.Add(time.Duration(second) * time.Second)
		return &controlv1.ClusterEvent{AtUs: at.UnixMicro(), Kind: kind, Target: target, State: state, Cause: cause}
	}
	check := func(more ...*controlv1.ClusterEvent) []string {
		return unexpectedEvents(append([]*controlv1.ClusterEvent{
			event(-9, verdictEvent, "main-2", "down", ""), event(2, verdictEvent, "main-1", "down", ""),
			event(4, verdictEvent, "main-1", degraded, "disk"), event(4, evacuationEvent, "main-1", "", "disk"),
			event(5, failoverEvent, "main-1", "", ""), event(75, verdictEvent, "main-1", healthy, ""), event(135, returnEvent, "main-1", "", ""),
		}, more...), "main-1", "disk", began, began.Add(time.Minute))
	}
	if found := check(); len(found) > 0 {
		t.Errorf("a correct evacuation has the findings %q", found)
	}
	for e, want := range map[*controlv1.ClusterEvent]string{
		event(6, verdictEvent, "main-2", degraded, "disk"): "without a fault",
		event(6, verdictEvent, "main-2", "down", ""):       "without a fault",
		event(-5, evacuationEvent, "main-1", "", "disk"):   "without a fault",
		event(6, verdictEvent, "main-1", degraded, "cpu"):  `"cpu" instead of "disk"`,
		event(40, evacuationEvent, "main-1", "", "disk"):   "second evacuation",
		event(30, returnEvent, "main-1", "", ""):           "returned during",
	} {
		if found := check(e); len(found) != 1 || !strings.Contains(found[0], want) {
			t.Errorf("the event {%v} has the findings %q, want one with %q", e, found, want)
		}
	}
}
