package check_test

import (
	"testing"
	"time"

	"parley/chaos/check"
)

func TestMeasureRecovery(t *testing.T) {
	const period = 30 * time.Second
	for name, c := range map[string]struct {
		slow            func(ms int) bool // of the post that is due then; there is one every 20 ms
		after           time.Duration
		recovered, felt bool
	}{
		"no slow post":            {func(int) bool { return false }, 0, true, false},
		"slow before the fault":   {func(ms int) bool { return ms < 0 }, 0, true, false},
		"4 % are slow":            {func(ms int) bool { return ms%500 == 0 }, 0, true, false},
		"10 % are slow":           {func(ms int) bool { return ms%200 == 0 }, period, false, true},
		"slow for 7 s":            {func(ms int) bool { return ms < 7000 }, 7 * time.Second, true, true},
		"and one later post":      {func(ms int) bool { return ms < 7000 || ms == 9000 || ms == 29980 }, 7 * time.Second, true, true},
		"a relapse":               {func(ms int) bool { return ms < 3000 || ms >= 19000 && ms < 20000 }, 20 * time.Second, true, true},
		"stalls with gaps of 3 s": {func(ms int) bool { return ms%5000 < 2000 }, period, false, true},
	} {
		began := time.Now()
		var posts []check.TimedPost
		for ms := 35_000; ms > -5000; ms -= 20 {
			posts = append(posts, check.TimedPost{Due: began.Add(time.Duration(ms) * time.Millisecond), Fast: !c.slow(ms)})
		}
		if r := check.MeasureRecovery(posts, began, began.Add(period)); r.After != c.after || r.Recovered != c.recovered || r.Felt() != c.felt {
			t.Errorf("%s: got %+v, felt: %t", name, r, r.Felt())
		}
	}
	if r := check.MeasureRecovery(nil, time.Now(), time.Now().Add(period)); r.Recovered {
		t.Errorf("without posts: got %+v", r)
	}
}
