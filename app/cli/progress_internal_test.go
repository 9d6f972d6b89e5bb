package cli

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The ticker and setPhase print at the same instant. The race detector reports it if they do not take turns.
func TestProgress_PrintsPhasesAndPeriodicLinesToOneWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		p := newProgress(&out, "copied", 10)
		for range 3 {
			<-time.After(lineInterval)
			p.setPhase("seeding")
			synctest.Wait()
		}
		p.stop()
		if n := strings.Count(out.String(), "copied 0 of 10"); n != 6 {
			t.Errorf("got %d lines, want 6:\n%s", n, &out)
		}
	})
}
