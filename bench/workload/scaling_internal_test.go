package workload

import (
	"slices"
	"testing"
	"time"

	"parley/bench/internal/scaling"
)

func TestScaling_RowsHaveTheRatioOfEachRun(t *testing.T) {
	t.Parallel()
	run := func(page, restore time.Duration, stopped bool) []scaling.Timing {
		return []scaling.Timing{
			{Name: "page", Small: time.Millisecond, Large: page},
			{Name: scaling.FullBackup, Small: time.Second, Large: 10 * time.Second, Grows: true},
			{Name: scaling.Restore, Small: time.Second, Large: restore, Grows: true, Stopped: stopped},
		}
	}
	rows := scalingRuns{
		{
			run(time.Millisecond, 5*time.Second, false), run(9*time.Millisecond, 15*time.Second, false),
			run(3*time.Millisecond, 8*time.Second, false),
		},
		{run(50*time.Millisecond, 30*time.Second, true)},
	}.rows()
	page, backup, restore, ratio := rows[0], rows[1], rows[2], rows[3]
	if page.Held() != 3 || page.Parley.Min != 1 || page.Parley.Max != 9 || page.Floor.Median != 50 || !page.Judged() {
		t.Errorf("the row of a page is %+v", page)
	}
	if backup.Judged() {
		t.Error("an operation whose result grows has targets")
	}
	want := "backup restore: 1s small, 8s large; " + earlierBuild + ": 1s small, stopped after 30s large"
	if !slices.Contains(restore.Notes, want) {
		t.Errorf("the notes are %q, want %q", restore.Notes, want)
	}
	want = "slowest in the large workspace: backup create --full 10s; backup restore 8s; page 3ms"
	if ratio.Held() != 0.8 || ratio.Floor.Median != 3 || !slices.Contains(ratio.Notes, want) {
		t.Errorf("the row of the restore is %+v", ratio)
	}
}
