package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"parley/cell/gateway"
	"parley/cell/inbox"
	"parley/internal/celltest"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestResume_WithNothingMissedCostsFewStatementsAndNoSync(t *testing.T) {
	const users, channels = 40, 10
	c := newCell(t)
	us, cursors := c.people(users), map[topology.ChannelID]topology.Rev{}
	for i := range channels {
		ref := c.channel(topology.ChannelID(fmt.Sprint("C", i)), false, us...)
		last := c.say(ref, us[0], "read by all")
		c.Must(c.unread.MarkAllRead(c.ctx(), place, ref.Channel, us, last.ID))
		cursors[ref.Channel] = last.Rev
	}
	cursors[chat.UserCursor] = topology.Rev(c.urev(us[0]))
	celltest.FlushMemtables(t, c.DB)
	e := c.edge(c.gateway("gw", func(cfg *gateway.Config, d *gateway.Deps) {
		cfg.URevEvery, d.Directory = time.Hour, c.Cache.Fresh()
		d.Inbox = &inbox.Service{Directory: c.Cache, Channels: c.Servers, Store: c.marks, Unread: c.unread, Bus: c.bus, Now: time.Now}
	}), 1)
	resume := func(u topology.UserID) {
		s := e.open(u, cursors)
		s.readState(channels)
	}
	resume(us[0]) // starts the followers
	before := c.DB.Stats()
	statementsBefore, _ := c.Rows.SQLiteStats()
	for _, u := range us[1:] {
		resume(u)
	}
	after := c.DB.Stats()
	statements, _ := c.Rows.SQLiteStats()
	each := func(n uint64) uint64 { return n / (users - 1) } // rounding down drops the background work
	t.Logf("per session: %d statements, %d reads, %d syncs", each(statements-statementsBefore), each(after.Reads-before.Reads), each(after.Syncs-before.Syncs))
	if each(statements-statementsBefore) > 4 || each(after.Reads-before.Reads) > 10 || each(after.Syncs-before.Syncs) > 0 {
		t.Error("want at most 4 statements, 10 reads and no sync")
	}
}
