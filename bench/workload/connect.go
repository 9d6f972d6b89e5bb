package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/cluster"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Connect compares the connect times of two users with different numbers of direct conversations.
// Every conversation has an unread message, and neither user closes any.
type Connect struct{ Many, Few int }

// ConnectSize returns the parameters used for the published results.
func ConnectSize() Connect { return Connect{Many: 2000, Few: 20} }

const (
	connectSamples     = 40 // per user and run
	connectInterval    = 25 * time.Millisecond
	connectSeedWorkers = 8
)

// Run measures the median time from dialing an edge to receiving the hello.
func (w Connect) Run(ctx context.Context, e *Env) ([]Row, error) {
	if w.Few < 1 || w.Many < w.Few {
		return nil, problem.Field("conversations", "must be at least %d", max(w.Few, 1))
	}
	dir, remove, err := e.tempDir("connect")
	if err != nil {
		return nil, err
	}
	defer remove()
	e.Say("parley: starting")
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data")})
	if err != nil {
		return nil, err
	}
	defer c.Stop()
	e.Say(fmt.Sprintf("parley: creating %d conversations", w.Many+w.Few))
	users, err := w.seed(ctx, c)
	if err != nil {
		return nil, err
	}
	var many, few []float64
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		var samples [2][]float64
		for i := range 2 * connectSamples {
			took, err := timeToHello(ctx, users[i%2])
			if err != nil {
				return nil, err
			}
			samples[i%2] = append(samples[i%2], ms(took))
		}
		many, few = append(many, statOf(samples[0]).Median), append(few, statOf(samples[1]).Median)
	}
	r := Row{
		Workload: fmt.Sprintf("connect with %d direct conversations", w.Many), Measure: "time to hello p50, ms",
		Against: fmt.Sprintf("with %d", w.Few), Targets: atMost(2),
	}
	r.set(many, few)
	return []Row{r}, nil
}

// seed creates the conversations and returns the users who have Many and Few of them.
func (w Connect) seed(ctx context.Context, c *cluster.Cluster) (users [2]client.Config, err error) {
	edges, err := c.Edges()
	if err != nil {
		return users, err
	}
	seeded, err := c.Seed(ctx, cluster.Seed{Prefix: "dm", Users: w.Many + 2, Channels: 1, Members: 2})
	if err != nil {
		return users, err
	}
	as := func(i int) client.Config {
		return client.Config{URL: "http://" + edges[0], Token: seeded.Users[i].Token}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(connectSeedWorkers)
	for to, n := range []int{w.Many, w.Few} {
		for i := range n {
			g.Go(func() error { return sendDM(ctx, as(2+i), seeded.Users[to].ID) })
		}
	}
	return [2]client.Config{as(0), as(1)}, g.Wait()
}

func sendDM(ctx context.Context, from client.Config, to topology.UserID) error {
	c, err := client.New(from)
	if err != nil {
		return err
	}
	defer c.Close()
	dm, err := c.OpenDM(ctx, to)
	if err == nil {
		_, err = c.Post(ctx, dm.ID, chat.PostRequest{Text: "hello"})
	}
	return err
}

func timeToHello(ctx context.Context, user client.Config) (time.Duration, error) {
	c, err := client.New(user)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := sleep.For(ctx, connectInterval); err != nil { // let the previous session end
		return 0, err
	}
	began := time.Now()
	socket, err := c.Dial(ctx, false)
	if err != nil {
		return 0, err
	}
	defer func() { _ = socket.Close() }() // the measurement is complete
	raw, first, err := socket.Read()
	if err == nil && first.Type != chat.TypeHello {
		err = problem.New(problem.Internal, "the first event is not a hello: %.200s", raw)
	}
	return time.Since(began), err
}
