package edge_test

import (
	"slices"
	"strings"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// The edge keeps the last valid subscription and restores it after a failover.
func TestPresenceSubscription_SurvivesFailover(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g1 := w.gateway(t, "gw-1", "eu-1")
	s, _ := w.open(t, w.edge(t), g1, "U1")
	s.write(`{"type":"presence_subscribe","user_ids":["U2"]}`)
	s.write(`{"type":"presence_subscribe","id":"a","user_ids":["U3","U4"]}`)
	s.next(chat.TypeAck, &chat.AckEvent{})
	for _, ids := range []string{`[""]`, `"U2"`, `["` + strings.Repeat("x", 65) + `"]`, `[` + strings.Repeat(`"U2",`, chat.PresenceUsersMax) + `"U3"]`} {
		s.write(`{"type":"presence_subscribe","user_ids":` + ids + `}`)
		if e := s.errorEvent(); e.Field != "user_ids" {
			t.Errorf("%.40s: %+v, want an error for user_ids", ids, e)
		}
	}
	await[frame.PresenceSubscribe](g1, 2)
	g2 := w.gateway(t, "gw-2", "eu-1")
	w.unlist("gw-1")
	g1.stop()
	got := await[frame.PresenceSubscribe](g2, 2)
	if len(got[0].Users) != 0 || !slices.Equal(got[1].Users, []topology.UserID{"U3", "U4"}) {
		t.Errorf("the new gateway received %v, want an empty subscription and then U3 and U4", got)
	}
}
