package workday

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestPopulation_HasTenOnlineMembersPerChannel(t *testing.T) {
	p := Population{Users: 50_000, Sockets: 10_000}
	channels, online, perUser := p.members(), 0, make([]int, p.Users)
	for _, members := range channels {
		if !slices.IsSorted(members) || len(slices.Compact(slices.Clone(members))) != len(members) {
			t.Fatalf("members %v are not distinct and ascending", members)
		}
		for _, user := range members {
			if perUser[user]++; user < p.Sockets {
				online++
			}
		}
	}
	sizes := map[int]int{}
	for _, n := range perUser {
		sizes[n]++
	}
	if online != 10*len(channels) || sizes[10] != 49_500 || sizes[200] != 500 {
		t.Errorf("%d channels have %d online members; users by number of channels: %v", len(channels), online, sizes)
	}
}

// offline returns a generator whose two sockets are at rev 1 of channel C1 and have no connection.
func offline() *Generator {
	g := newGenerator(Config{Edges: []string{"a", "b"}, Company: Company{
		Users: []User{{"U0", "token"}, {"U1", "token"}}, Channels: []Channel{{"C1", []int{0, 1}}},
	}})
	for _, s := range g.sockets {
		s.begin(&connection{hello: chat.Hello{Channels: []chat.HelloChannel{{ID: "C1", Rev: 1}}}})
	}
	g.recorder.from = time.Now()
	return g
}

func message(rev topology.Rev, key string) []byte {
	return chat.Encode(chat.MessageEvent{Type: chat.TypeMessage, ChannelID: "C1", Rev: rev, Message: chat.Message{
		MessageID: "M" + topology.MessageID(strconv.Itoa(int(rev))), Text: `"client_msg_id":"imitation"`, ClientMsgID: key,
	}})
}

func TestSocket_CountsSkippedDuplicatedAndUndeliveredChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := offline()
		for _, rev := range []topology.Rev{2, 2, 5} {
			g.sockets[0].handle(t.Context(), message(rev, ""))
		}
		g.sockets[1].handle(t.Context(), chat.Encode(chat.AmendmentEvent{Type: chat.TypeReactionAdded, ChannelID: "C1", Rev: 2}))
		if r := g.recorder.summarize(); r.Skipped != 2 || r.Duplicated != 1 || g.missing() != 3 || r.Failure() == "" {
			t.Errorf("%+v, with %d changes missing", r, g.missing())
		}
	})
}

func TestSocket_LatencyCountsFromTheScheduledTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := offline()
		key := g.postKey(1, time.Now())
		<-time.After(300 * time.Millisecond)
		g.sockets[0].handle(t.Context(), message(2, key))
		g.EdgeStopping(1, true) // the author's
		g.sockets[0].handle(t.Context(), message(3, key))
		r := g.recorder.summarize()
		if got := r.Steady[Delivery]; got.Count != 1 || got.Max.Round(time.Millisecond) != 300*time.Millisecond || r.Displaced[Delivery].Count != 1 {
			t.Errorf("%+v", r)
		}
		if got := r.Failure(); got != "delivery: p99 of 300ms" {
			t.Errorf("failure %q", got)
		}
	})
}

func TestSocket_CountsRefusalsAndTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := offline()
		s := g.sockets[0]
		for rev := range topology.Rev(3) {
			s.handle(t.Context(), message(rev+2, ""))
		}
		<-time.After(maxReadingTime) // the user sends three read marks
		synctest.Wait()
		s.handle(t.Context(), chat.Encode(chat.AckEvent{Type: chat.TypeAck, ID: "1"}))
		s.handle(t.Context(), chat.Encode(chat.ErrorEvent{Type: chat.TypeError, ID: "2", Kind: "exhausted", Detail: "busy"}))
		s.expire()
		if got := g.recorder.summarize().Failure(); !strings.Contains(got, "read mark: of 3, 1 refused and 1 timed out (exhausted: busy)") || g.inFlight.Load() != 0 {
			t.Errorf("failure %q, with %d actions in flight", got, g.inFlight.Load())
		}
	})
}

func TestMerge_KeepsMembersAndPutsOnlineUsersFirst(t *testing.T) {
	all := merge([]Company{
		{Users: []User{{"A0", "token"}, {"A1", ""}, {"A2", ""}}, Channels: []Channel{{"CA", []int{0, 2}}}},
		{Users: []User{{"B0", "token"}, {"B1", ""}, {"B2", ""}}, Channels: []Channel{{"CB", []int{0, 1}}}},
	}, 1)
	var got []string
	for _, c := range all.Channels {
		for _, user := range c.Members {
			got = append(got, string(c.ID)+":"+string(all.Users[user].ID))
		}
	}
	if want := []string{"CA:A0", "CA:A2", "CB:B0", "CB:B1"}; !slices.Equal(got, want) || all.Users[1].ID != "B0" || len(all.Users) != 6 {
		t.Errorf("got the members %v and the users %v", got, all.Users)
	}
}

func TestSocket_TimesEachPost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := offline()
		s := g.sockets[0]
		for range 4 {
			s.request(Post, time.Now(), chat.ClientFrame{Type: chat.TypePost, ChannelID: "C1"})
		}
		s.handle(t.Context(), chat.Encode(chat.AckEvent{Type: chat.TypeAck, ID: "1"}))
		s.handle(t.Context(), chat.Encode(chat.ErrorEvent{Type: chat.TypeError, ID: "2", Kind: "exhausted"}))
		<-time.After(P99Limit)
		s.handle(t.Context(), chat.Encode(chat.AckEvent{Type: chat.TypeAck, ID: "3"}))
		s.expire()
		var fast []bool
		for _, p := range g.recorder.summarize().Posts {
			fast = append(fast, p.Fast)
		}
		if want := []bool{true, false, false, false}; !slices.Equal(fast, want) {
			t.Errorf("an acknowledged, a refused, a late and a lost post are fast: %v", fast)
		}
	})
}
