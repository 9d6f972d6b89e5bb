package edge

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/admission"
	"parley/internal/testutil"
)

// readyListener always has a connection.
type readyListener struct{ net.Listener }

func (readyListener) Accept() (net.Conn, error) { return &net.TCPConn{}, nil }

func TestTLS_AcceptYieldsToOpeningSessionsOnlyWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := &admission.Monitor{}
		wantDelay := func(want time.Duration, when string) {
			t.Helper()
			began := time.Now()
			_, err := transportListener{Listener: readyListener{}, load: load}.Accept()
			if testutil.Must(t, err); time.Since(began) != want {
				t.Errorf("Accept took %s %s, want %s", time.Since(began), when, want)
			}
		}
		opened := load.BeginUrgent()
		wantDelay(0, "in an idle process")
		load.RecordRequest(time.Now())
		load.RecordDelay(time.Second, time.Now())
		wantDelay(maxAcceptDelay, "while a session stayed opening")
		time.AfterFunc(time.Millisecond, opened)
		wantDelay(time.Millisecond, "while a session opened")
	})
}
