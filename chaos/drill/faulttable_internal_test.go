package drill

import (
	"strings"
	"testing"
	"time"
)

// A move is counted under its fault and the phase in which the fault was injected.
func TestFaultTable_CountsByPhase(t *testing.T) {
	moved := moveStatus{Phase: "finished", Begun: 10, Switched: 20, Decided: 30, Ended: 40}
	stayed := moveStatus{Phase: "stayed", Begun: 10, Decided: 30, Ended: 40} // aborted during the copy
	var table faultTable
	for _, at := range []int64{5, 15, 25, 35, 45} {
		table.record("edge killed", moved, time.UnixMicro(at))
	}
	table.record("edge killed", stayed, time.UnixMicro(15))
	table.record("no fault", moved, time.Time{})
	var out strings.Builder
	if err := table.write(&out); err != nil {
		t.Fatal(err)
	}
	var rows []string
	for line := range strings.Lines(out.String()) {
		if strings.Contains(line, "/") {
			rows = append(rows, strings.Join(strings.Fields(line), " "))
		}
	}
	want := []string{
		"moves completed/aborted, by fault and phase before copying switching committed after total",
		"edge killed 1/0 1/1 1/0 1/0 1/0 5/1",
		"no fault 0/0 0/0 0/0 0/0 0/0 1/0",
		"total 1/0 1/1 1/0 1/0 1/0 6/1",
	}
	if got := strings.Join(rows, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}
