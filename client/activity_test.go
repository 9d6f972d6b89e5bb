package client_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"parley/client"
	"parley/internal/wire/chat"
)

// The edge closes the first socket after its first report, so the stream must repeat it.
func TestStream_ReportsActivity(t *testing.T) {
	reports := make(chan bool, 10)
	c := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ws, err := new(websocket.Upgrader).Upgrade(w, r, nil)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = ws.Close() }()
		_ = ws.WriteJSON(chat.Hello{Type: chat.TypeHello})
		for resumed := false; ; {
			var f chat.ClientFrame
			if ws.ReadJSON(&f) != nil {
				return
			}
			if resumed = resumed || f.Type == chat.TypeResume; f.Active != nil {
				if reports <- *f.Active; !resumed {
					return
				}
			}
		}
	}))
	s, err := client.NewStream([]*client.Client{c}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.SetActive(false)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	for i, want := range []bool{false, false, true} {
		s.SetActive(want)
		select {
		case got := <-reports:
			if got != want {
				t.Fatalf("report %d is %t", i, got)
			}
		case <-ctx.Done():
			t.Fatalf("report %d did not arrive", i)
		}
	}
}
