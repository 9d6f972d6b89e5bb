package workload

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
)

func TestSearchLag_ContinuesAfterRefusals(t *testing.T) {
	var refusePosts atomic.Bool
	var searches atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet && searches.Add(1) > 1:
			_, _ = w.Write([]byte(`{"messages":[{"message_id":"M1"}]}`)) // the client reports a failure
		case r.Method == http.MethodGet || refusePosts.Load():
			problem.Write(w, problem.New(problem.Exhausted, "too many requests in progress"))
		default:
			_, _ = w.Write([]byte(`{"message_id":"M1"}`)) // the client reports a failure
		}
	}))
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	pool := &posters{clients: []*client.Client{c}, channels: []topology.ChannelID{"C1"}, members: [][]int{{0}}}
	defer pool.close()

	var got lagSamples
	for _, refuse := range []bool{false, true} {
		refusePosts.Store(refuse)
		if err := (SearchLag{Sample: 1}).postAndSample(t.Context(), pool, 0, true, &got); err != nil {
			t.Fatal(err)
		}
	}
	if len(got.found) != 1 || got.counts.Posts != 1 || got.counts.Refused != 1 || got.counts.Lost != 0 {
		t.Errorf("found %d messages with the counts %+v; want 1 found, 1 acknowledged and 1 refused", len(got.found), got.counts)
	}
}
