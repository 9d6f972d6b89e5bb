package replica

import (
	"testing"
	"time"
)

// TestSlowdown_LetsACopyCatchUp simulates passes of a copy beside a workspace that writes at a constant rate.
func TestSlowdown_LetsACopyCatchUp(t *testing.T) {
	for _, tt := range []struct {
		name                string
		writePerS, copyPerS float64
		required            bool
	}{
		{"ordinary load", 200, 10_000, false},
		{"heavy load that the copy outruns", 2000, 20_000, false},
		{"as fast as the copy", 4000, 4000, true},
		{"faster than the copy", 8000, 1000, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now, behind := time.Unix(0, 0), 100_000.0
			s := slowdown{at: now, backlog: int64(behind)}
			for pass := 0; behind > blockingBacklog || behind/tt.copyPerS > blockingPass.Seconds(); pass++ {
				if pass == 20 {
					t.Fatalf("%.0f changes behind after %d passes: %+v", behind, pass, s)
				}
				rate, took := tt.writePerS, time.Duration(behind/tt.copyPerS*float64(time.Second))
				if s.required {
					rate = min(rate, s.perS)
				}
				if pass > 0 {
					s.observe(now, int64(behind), 0, took)
				}
				period := took + min(took, maxPassDelay)
				now, behind = now.Add(period), rate*period.Seconds()
			}
			if s.required != tt.required {
				t.Errorf("got %+v", s)
			}
		})
	}
}
