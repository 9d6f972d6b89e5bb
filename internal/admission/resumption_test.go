package admission_test

import (
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/admission"
)

func TestWaitForResumption_LastsAsLongAsTheBurstAfterAFailover(t *testing.T) {
	for name, tc := range map[string]struct {
		failover   bool
		perS       int
		open, want time.Duration
	}{
		"a burst":                    {true, 1000, 4 * time.Second, 4 * time.Second},
		"an endless burst":           {true, 1000, 30 * time.Second, 14 * time.Second},
		"the usual reconnects":       {true, 10, 4 * time.Second, 0},
		"a burst without a failover": {false, 1000, 4 * time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var m admission.Monitor
			if tc.failover {
				m.ExpectResumption()
			}
			done := make(chan struct{})
			go func() {
				defer close(done)
				for began := time.Now(); time.Since(began) < tc.open; <-time.After(time.Second / time.Duration(tc.perS)) {
					m.BeginUrgent()()
				}
			}()
			<-time.After(time.Second)
			began := time.Now()
			m.WaitForResumption(t.Context())
			if got := time.Since(began).Round(time.Second); got != tc.want {
				t.Errorf("%s: waited %s, want %s", name, got, tc.want)
			}
			<-done
		})
	}
}
