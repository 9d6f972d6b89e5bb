package bundle_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"parley/app/internal/bundle"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/server/diagnostics"
	"parley/internal/testkit/testutil"
	"parley/web"
)

func machineWith(files diagnostics.Files) http.Handler {
	_, h := controlv1connect.NewDiagnosticsServiceHandler(&diagnostics.Service{Machine: "main-1", Files: files, Log: slog.New(slog.DiscardHandler)})
	return h
}

func zeros(n int) diagnostics.WriteFunc {
	return func(_ context.Context, w io.Writer) error {
		_, err := w.Write(make([]byte, n))
		return err
	}
}

// collect returns the manifest of a bundle with one machine.
func collect(t *testing.T, name string, machine http.Handler) bundle.Manifest {
	t.Helper()
	s, w := httptest.NewTestServer(t, machine), bundle.NewWriter(io.Discard, time.Now(), "1.0.0")
	w.AddMachine(t.Context(), controlv1connect.NewDiagnosticsServiceClient(s.Client(), "http://machine"), &controlv1.BundleMachine{Name: name}, 0)
	m, err := w.Close("")
	testutil.Must(t, err)
	return m
}

func TestAddMachine_KeepsTheFilesThatArriveInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deadlock := make(chan struct{})
		defer close(deadlock)
		m := collect(t, "main-1", machineWith(diagnostics.Files{
			"large":  zeros(5 << 20),
			"hangs":  func(context.Context, io.Writer) error { <-deadlock; return nil },
			"fails":  func(context.Context, io.Writer) error { return errors.New("cannot reach https://ann:swordfish@db") },
			"panics": func(context.Context, io.Writer) error { panic("bug") },
		}))
		if got := m.Machines[0].Files; !slices.Equal(got, []string{"goroutines.txt", "heap.pprof", "large"}) {
			t.Errorf("the machine has the files %q", got)
		}
		want := []bundle.Missing{
			{Name: "machines/main-1/fails", Reason: "cannot reach https://db"},
			{Name: "machines/main-1/hangs", Reason: "the machine did not produce it in time"},
			{Name: "machines/main-1/panics", Reason: "the collection of panics panicked: bug"},
		}
		if !slices.Equal(m.Missing, want) {
			t.Errorf("missing are %q, want %q", m.Missing, want)
		}
	})
}

func TestAddMachine_ListsAMachineWithTheReason(t *testing.T) {
	hangs := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the server then notices a disconnect
		<-r.Context().Done()
	})
	for name, c := range map[string]struct {
		machine      string
		handler      http.Handler
		reason, file string
	}{
		"hangs":                  {"main-1", hangs, "no response in time", ""},
		"an older agent":         {"main-1", http.NotFoundHandler(), "upgrade it", ""},
		"an older control node":  {"main-1", web.Handler(web.Console()), "upgrade it", ""},
		"another at its address": {"main-2", machineWith(nil), "main-1 runs at its address", "heap.pprof"},
		"a path as a file name":  {"main-1", machineWith(diagnostics.Files{"../../x": zeros(1)}), "invalid name", "../../x"},
		"too much":               {"main-1", machineWith(diagnostics.Files{"log": zeros(33 << 20)}), "more than 32 MiB", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := collect(t, c.machine, c.handler)
				if len(m.Missing) != 1 || !strings.Contains(m.Missing[0].Reason, c.reason) || slices.Contains(m.Machines[0].Files, c.file) {
					t.Errorf("got %+v, want a reason with %q", m, c.reason)
				}
			})
		})
	}
}
