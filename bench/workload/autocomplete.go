package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"parley/bench/cluster"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

// Autocomplete compares the latency of user search in a large workspace and a small one.
type Autocomplete struct {
	Users, BaselineUsers int
}

// AutocompleteSize returns the parameters used for the published results.
func AutocompleteSize() Autocomplete { return Autocomplete{Users: 50_000, BaselineUsers: 500} }

const (
	autocompleteLimit    = 10 // results per request
	autocompleteRequests = 50 // per run and query
	// autocompleteRunDelay keeps the requests within the edge's rate limit.
	autocompleteRunDelay = 250 * time.Millisecond
)

// Run measures the median latency of several kinds of query through an edge.
func (a Autocomplete) Run(ctx context.Context, e *Env) ([]Row, error) {
	if a.BaselineUsers < 100 || a.Users < a.BaselineUsers || a.Users > 1_000_000 {
		return nil, problem.Field("users", "must be between the baseline, which needs at least 100, and 1,000,000")
	}
	dir, remove, err := e.tempDir("autocomplete")
	if err != nil {
		return nil, err
	}
	defer remove()
	var apis [2]*client.Client
	for i, n := range []int{a.Users, a.BaselineUsers} {
		e.Say(fmt.Sprintf("parley: creating %d users", n))
		c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, strconv.Itoa(i))})
		if err != nil {
			return nil, err
		}
		defer c.Stop()
		if apis[i], err = createNamedUsers(ctx, c, n); err != nil {
			return nil, err
		}
		defer apis[i].Close()
	}
	var rows []Row
	for _, q := range []autocompleteQuery{
		{"miss", "nobody", false}, {"one letter", "z", true}, {"first name", "maria", true}, {"two words", "maria k", true}, {"miss on two common words", "kim silva", false},
	} {
		r := Row{
			Workload: fmt.Sprintf("autocomplete, %d users", a.Users), Measure: q.name + ", median ms",
			Against: fmt.Sprintf("%d users", a.BaselineUsers), Targets: atMost(2),
		}
		if err := q.measure(ctx, e, apis, &r); err != nil {
			return nil, err
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// createNamedUsers creates n users who share a few common names, and returns an admin's client.
func createNamedUsers(ctx context.Context, c *cluster.Cluster, n int) (*client.Client, error) {
	api, err := c.DemoAdmin(ctx)
	if err != nil {
		return nil, err
	}
	first := strings.Fields("Maria Ahmed Chen David Elena Fatima Hiro Ivan James Lucia Olga Priya Rosa Tomas Wei Yusuf Zoe")
	last := strings.Fields("Kim Silva Brown Cohen Dubois Garcia Haddad Ito Jones Kowalski Lopez Meyer Nguyen Okafor Patel Rossi Smith Tanaka Wang")
	users := make([]chat.NewUser, n)
	for i := range users {
		f, l := first[i%len(first)], last[i%len(last)]
		users[i] = chat.NewUser{Name: strings.ToLower(f+"."+l) + strconv.Itoa(i), DisplayName: f + " " + l}
	}
	for part := range slices.Chunk(users, chat.BulkMax) {
		if _, err := api.PutUsers(ctx, part); err != nil {
			return nil, err
		}
	}
	return api, nil
}

type autocompleteQuery struct {
	name, text string
	matches    bool
}

// measure alternates the query between the two workspaces and fills in r.
func (q autocompleteQuery) measure(ctx context.Context, e *Env, apis [2]*client.Client, r *Row) error {
	var medians [2][]float64
	for run := range e.Runs {
		var ms [2][]float64
		for n := range 2 * autocompleteRequests {
			began := time.Now()
			found, err := apis[n%2].FindUsers(ctx, q.text, autocompleteLimit)
			if err != nil {
				return err
			}
			ms[n%2] = append(ms[n%2], time.Since(began).Seconds()*1000)
			if q.matches != (len(found) > 0) {
				return problem.New(problem.Internal, "the query %q unexpectedly found %d users", q.text, len(found))
			}
		}
		for i := range ms {
			medians[i] = append(medians[i], statOf(ms[i]).Median)
		}
		if run == 0 {
			r.Notes = append(r.Notes, fmt.Sprintf("first request: %.2f ms, baseline %.2f ms", ms[0][0], ms[1][0]))
		}
		if err := sleep.For(ctx, autocompleteRunDelay); err != nil {
			return err
		}
	}
	r.set(medians[0], medians[1])
	return nil
}
