package edge_test

import (
	"net/http"
	"strings"
	"testing"
)

// The requests copy nginx, which by default removes Upgrade and sends Connection: close (its documentation,
// "WebSocket proxying").
func TestConnect_WarnsOnceOfAProxyThatRemovesUpgrade(t *testing.T) {
	w := newWorld(t)
	log := w.recordLog()
	e := w.edge(t)
	for i, c := range []struct {
		header   []string
		warnings int
	}{
		{nil, 0},
		{[]string{"Sec-WebSocket-Key", "a2V5", "Connection", "close"}, 1},
		{[]string{"Sec-WebSocket-Key", "a2V5", "Connection", "close", "Upgrade", "websocket"}, 1},
	} {
		r := w.request(t, e, "GET", "/connect", "", c.header...)
		if got := strings.Count(log.String(), "without Upgrade"); r.code != http.StatusBadRequest || got != c.warnings {
			t.Errorf("request %d: status %d and %d warnings, want %d", i+1, r.code, got, c.warnings)
		}
	}
}
