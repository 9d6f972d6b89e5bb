package migration_test

import (
	"testing"
	"time"

	"parley/migration"
)

// TestPause checks the write pause of a move that starts its cutover at second 10 and is committed
// or aborted at second 12.
func TestPause(t *testing.T) {
	us := func(s int64) int64 { return time.Unix(s, 0).UnixMicro() }
	for _, c := range []struct {
		phase migration.Phase
		ended int64
		now   int64
		want  time.Duration
	}{
		{migration.Switching, 0, 11, time.Second},
		{migration.Committed, 0, 13, 3 * time.Second},
		{migration.Committed, 0, 500, 12 * time.Second}, // a cell is unavailable; further waiting is not attributed to the move
		{migration.Moved, 13, 500, 3 * time.Second},
		{migration.Moved, 400, 500, 12 * time.Second},
		{migration.Aborted, 0, 500, 2 * time.Second},
		{migration.Stayed, 400, 500, 2 * time.Second},
		{migration.Finished, 400, 500, 2 * time.Second},
	} {
		m := migration.Move{Phase: c.phase, Switched: us(10), Decided: us(12), Ended: us(c.ended)}
		from, to, paused := m.Pause(time.Unix(c.now, 0))
		if got := to.Sub(from); !paused || got != c.want {
			t.Errorf("%s at %d: %v, %s, want %s", c.phase, c.now, paused, got, c.want)
		}
	}
	if _, _, paused := (migration.Move{Phase: migration.Aborted, Decided: us(12)}).Pause(time.Unix(13, 0)); paused {
		t.Error("got a write pause for a move that never reached cutover")
	}
}

func TestPause_SurvivesFinalization(t *testing.T) {
	m := migration.Move{Phase: migration.Moved, Switched: 1_000_000, Decided: 1_499_000, Ended: 1_608_000}
	m, err := m.After(migration.Advance{To: migration.Finished}, 5_000_000)
	if from, to, _ := m.Pause(time.Unix(500, 0)); err != nil || to.Sub(from) != 608*time.Millisecond {
		t.Errorf("got a pause of %s, want 608ms: %v", to.Sub(from), err)
	}
}

// TestSince checks that only moves that are allowed to proceed can be overdue.
func TestSince(t *testing.T) {
	now := time.Unix(100, 0)
	begun := migration.Move{Phase: migration.Copying, Begun: time.Unix(40, 0).UnixMicro()}
	if at, counts := begun.Since(now); !counts || now.Sub(at) != time.Minute {
		t.Errorf("running copy: %v, %v", at, counts)
	}
	for name, p := range map[string]migration.Pace{
		"paused": {Paused: true}, "ready for an operator's word": {AheadUntil: 1}, "for later": {NotBefore: time.Unix(200, 0).UnixMicro()},
	} {
		m := begun
		m.Pace = p
		if _, counts := m.Since(now); counts {
			t.Errorf("copy (%s) counts as overdue", name)
		}
	}
}
