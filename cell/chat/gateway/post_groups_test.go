package gateway_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"parley/cell/chat/channel"
	"parley/cell/chat/gateway"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// groupingServers counts the posts that arrive in groups.
type groupingServers struct {
	channel.Servers

	grouped atomic.Int64
}

func (s *groupingServers) PostEach(ctx context.Context, ps []channel.Post, report func([]channel.IndexedResult)) {
	s.grouped.Add(int64(len(ps)))
	s.Servers.PostEach(ctx, ps, report)
}

func TestGateway_PostsThatArriveTogetherShareAGroupAndKeepTheirOrder(t *testing.T) {
	c := newCell(t)
	us := c.people(2)
	var channels []topology.ChannelID
	for n := range 12 {
		channels = append(channels, c.channel(topology.ChannelID(fmt.Sprint("C", n+1)), false, us[0]).Channel)
	}
	servers, controller := &groupingServers{Servers: c.servers.Servers}, admission.New(nil)
	e := c.edge(c.gateway("gw", func(_ *gateway.Config, d *gateway.Deps) { d.Servers, d.Admission = servers, controller }), 1)
	member, outsider := e.open(us[0], nil), e.open(us[1], nil)
	member.live(channels[0])
	outsider.see("the session is open", func() bool { return outsider.opened })
	var sent uint64
	testutil.Eventually(t, "posts are grouped", func() bool {
		first := sent
		for range 2 {
			for _, ch := range channels {
				member.post(sent+1, ch, "text")
				outsider.post(sent+1, ch, "text")
				sent++
			}
		}
		for n := first; n < sent; n++ {
			round, ch := n/uint64(len(channels)), channels[n%uint64(len(channels))]
			if a := member.answer(n + 1); a.Channel != ch || a.Seq != topology.Seq(round+1) {
				t.Fatalf("response %d: %+v", n+1, a)
			}
			if a := outsider.answer(n + 1); a.Kind != problem.Denied {
				t.Fatalf("response %d to a non-member: %+v", n+1, a)
			}
		}
		return servers.grouped.Load() >= 20
	})
	var counted int64
	testutil.Eventually(t, "every post has ended its admission", func() bool {
		counted += controller.TakeUsage()[place.Workspace].Requests
		return counted == 2*int64(sent)
	})
}
