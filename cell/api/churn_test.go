package api_test

import (
	"encoding/json"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// TestChurn_LeaksNothing repeatedly adds a user to a private channel and removes them while they
// continuously search it and read its history. They may get results only while they are a member,
// allowing for cache staleness. Set SEARCHES=100000 for a longer run.
func TestChurn_LeaksNothing(t *testing.T) {
	const (
		stale   = 150 * time.Millisecond // the cache TTL is 1 ms; the rest allows for a slow machine
		readers = 4
		in, out = 30 * time.Millisecond, 4 * stale
	)
	total := int64(2000)
	if s := os.Getenv("SEARCHES"); s != "" {
		var err error
		if total, err = strconv.ParseInt(s, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	c := newCell(t)
	ch := c.channel("secret", true)
	c.post(ch.ID, "hush")
	base := "/api/v1/channels/" + string(ch.ID)
	var outSince atomic.Int64 // ns; 0 while the user is a member or is being removed
	var asked, seen, leaks atomic.Int64
	var all sync.WaitGroup
	for i := range readers {
		all.Go(func() {
			for n := asked.Add(1); n <= total; n = asked.Add(1) {
				since, began := outSince.Load(), time.Now()
				path := "/api/v1/search?q=hush"
				if i%2 == 0 {
					path = base + "/messages"
				}
				a := c.as("Ubob", "GET", path, nil)
				var page struct{ Messages []json.RawMessage }
				if a.status == 200 && json.Unmarshal(a.body, &page) == nil && len(page.Messages) > 0 {
					seen.Add(1)
					if since != 0 && outSince.Load() == since && began.Sub(time.Unix(0, since)) > stale {
						leaks.Add(1)
					}
				}
			}
		})
	}
	for asked.Load() < total {
		c.as("Uann", "POST", base+"/members", chat.MembersRequest{UserIDs: []topology.UserID{"Ubob"}}).into(200, &chat.MembershipResponse{})
		<-time.After(in)
		c.as("Uann", "DELETE", base+"/members/Ubob", nil).into(200, &chat.MembershipResponse{})
		outSince.Store(time.Now().UnixNano())
		<-time.After(out)
		outSince.Store(0)
	}
	all.Wait()
	if seen.Load() == 0 || leaks.Load() > 0 {
		t.Errorf("of %d requests, %d returned messages, %d of them to a removed user", total, seen.Load(), leaks.Load())
	}
}
