package client_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/internal/topology"
)

func TestThreadParticipants_UsesOneRequest(t *testing.T) {
	c := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/channels/C1/thread_participants" || r.URL.Query().Get("ids") != "M1,M2" {
			t.Errorf("the client requested %s", r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"user_ids":{"M1":["U2","U1"]}}`)
	}))
	got, err := c.ThreadParticipants(t.Context(), "C1", "M1", "M2")
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(map[topology.MessageID][]topology.UserID{"M1": {"U2", "U1"}}, got); d != "" {
		t.Errorf("participants (-want +got):\n%s", d)
	}
}
