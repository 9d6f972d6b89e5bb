package edge_test

import (
	"strings"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/frame"
	"parley/regions"
)

// The edge closes the sockets of a deleted workspace with a code that stops clients from
// reconnecting, whether the cell reports the deletion, is unaware of it or is down. The edge also
// rejects all of the workspace's tokens.
func TestDeletedWorkspace(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	ticket := w.request(t, e, "POST", "/api/v1/tickets", "", "Authorization", "Bearer "+w.token(t, "U1"))
	told, _ := w.open(t, e, g, "U1")
	other, _ := w.open(t, e, g, "U2")
	// The cell's update arrives before the registry's. The edge applies both.
	g.say(frame.Control, frame.Moved{Workspace: "W1", Epoch: 2})
	await[frame.Open](g, 4)
	w.table.Prefer(topology.Route{Workspace: "W1", Cell: regions.Nowhere, Epoch: 3})
	for _, s := range []*socket{told, other} {
		if ee := s.errorEvent(); ee.Kind != "denied" || ee.Detail != "the workspace was deleted" {
			t.Errorf("error %+v", ee)
		}
		if ce := s.closed(); ce.Code != 4003 || ce.Text != "the workspace was deleted" {
			t.Errorf("closed with %v", ce)
		}
	}
	word := decode[struct{ Ticket string }](t, ticket).Ticket
	for _, query := range []string{"token=" + w.token(t, "U1"), "ticket=" + word, "resume=1&token=" + w.token(t, "U3")} {
		s, res := dial(t, "ws://"+e.Addr()+"/connect?"+query, nil)
		if s != nil || res.code != 403 || !strings.Contains(string(res.body), "the workspace was deleted") {
			t.Errorf("%s: %d %s", query, res.code, res.body)
		}
	}
	for _, method := range []string{"GET", "POST"} {
		res := w.request(t, e, method, "/api/v1/channels", "{}", "Authorization", "Bearer "+w.token(t, "U1"))
		if res.code != 403 || !strings.Contains(string(res.body), "the workspace was deleted") {
			t.Errorf("%s: %d %s", method, res.code, res.body)
		}
	}
}
