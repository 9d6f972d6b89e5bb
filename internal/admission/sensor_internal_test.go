package admission

import (
	"testing"
	"time"
)

func TestProcessSensor_KeepsMeasuringAThrottledProcess(t *testing.T) {
	now := time.Now()
	for name, tc := range map[string]struct {
		used    float64
		delayed time.Time
		busy    bool
	}{
		"a busy process":                   {used: 0.3, busy: true},
		"a light one on a busy machine":    {used: 0.2},
		"a throttled one":                  {used: 0.2, delayed: now.Add(-time.Second), busy: true},
		"the same after the delay ends":    {used: 0.2, delayed: now.Add(-stillBusyFor)},
		"the same after its load has gone": {used: 0.05, delayed: now.Add(-time.Second)},
	} {
		if s := (ProcessSensor{delayed: tc.delayed}); s.isBusy(tc.used, now) != tc.busy {
			t.Errorf("%s: want busy to be %t", name, tc.busy)
		}
	}
}
