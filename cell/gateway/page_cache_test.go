package gateway_test

import (
	"strings"
	"testing"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestGateway_CatchUpOmitsDeletedText(t *testing.T) {
	c := newCell(t)
	us := c.people(1)
	ref := c.channel("C1", false, us...)
	old := c.say(ref, us[0], "secret in a cached page")
	e := c.edge(c.gateway("gw"), 1)
	resume := func(after topology.Rev) *client {
		s := e.open(us[0], map[topology.ChannelID]topology.Rev{"C1": after, chat.UserCursor: 1})
		s.live("C1")
		return s
	}
	live := resume(old.Rev - 1)
	for _, m := range []change.Change{c.say(ref, us[0], "secret among the recent events"), old} {
		done, err := c.servers.Amend(c.ctx(), channel.Amendment{Channel: ref, Kind: change.MessageDeleted, Message: m.ID, User: us[0]})
		c.must(err)
		live.reach("C1", done.Rev)
		if raw := string(resume(m.Rev - 1).got(chat.TypeMessage)[0].raw); !strings.Contains(raw, `"text":""`) || !strings.Contains(raw, `"deleted":true`) {
			t.Errorf("catch-up sent %s", raw)
		}
	}
}
