package api_test

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// BenchmarkUnread measures GET /api/v1/unread for a user in 500 channels, 100 of which have 50 new
// messages, ten of them the user's own.
func BenchmarkUnread(b *testing.B) {
	const channels, busy, messages = 500, 100, 50
	c := newCell(b)
	as := func(user, method, path string, body any) answered {
		return c.ask(c.edge, method, path, body, cellapi.HeaderWorkspace, "W1", cellapi.HeaderUser, user, cellapi.HeaderRole, "member", cellapi.HeaderEpoch, c.epoch)
	}
	var wg sync.WaitGroup
	next := make(chan int)
	for range 16 {
		wg.Go(func() {
			for i := range next {
				var ch chat.Channel
				as("Uann", "POST", "/api/v1/channels", chat.CreateChannelRequest{Name: fmt.Sprintf("room-%d", i)}).into(http.StatusCreated, &ch)
				path := "/api/v1/channels/" + string(ch.ID)
				as("Uann", "POST", path+"/members", chat.MembersRequest{UserIDs: []topology.UserID{"Ubob"}})
				for k := range messages {
					if i >= busy {
						break
					}
					who := "Uann"
					if k%5 == 4 {
						who = "Ubob"
					}
					as(who, "POST", path+"/messages", chat.PostRequest{Text: "The plan for Monday is done, and the rest of it comes tomorrow."})
				}
			}
		})
	}
	for i := range channels {
		next <- i
	}
	close(next)
	wg.Wait()
	var total uint64
	for b.Loop() {
		var u chat.UnreadResponse
		as("Ubob", "GET", "/api/v1/unread", nil).into(http.StatusOK, &u)
		total = 0
		for _, s := range u.Channels {
			total += s.UnreadCount
		}
	}
	b.ReportMetric(float64(total), "unread")
}
