package check_test

import (
	"testing"
	"time"

	"parley/chaos/check"
	"parley/chaos/history"
)

func TestRun_DowntimeIncludesAnOutageThatNeverEnds(t *testing.T) {
	began := time.Unix(1e9, 0)
	var all []history.Record
	add := func(client string, second float64, kind history.Kind, op uint64) {
		at := began.Add(time.Duration(second * float64(time.Second)))
		all = append(all, history.Record{AtUS: at.UnixMicro(), Kind: kind, Client: client, Op: op, Do: history.DoPost, Role: history.RoleSwarm})
	}
	for _, client := range []string{"slow", "cut off"} {
		add(client, 0, history.Client, 0)
		add(client, 0, history.Open, 0)
		add(client, 1, history.Invoke, 1)
	}
	add("slow", 6, history.OK, 1)          // overdue for 3 s
	add("cut off", 10, history.Unknown, 1) // overdue for 7 s
	run, err := check.Load(write(t, all))
	if err != nil {
		t.Fatal(err)
	}
	if got := run.Downtime(); got != 5*time.Second {
		t.Errorf("the average downtime is %s", got)
	}
	if s := run.Series(began, time.Second); len(s) != 2 || s[1].Acked != 1 || s[1].Failed != 1 || s[1].Max != 5*time.Second {
		t.Errorf("series: %+v", s)
	}
}
