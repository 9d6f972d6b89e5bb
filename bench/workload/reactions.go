package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Reactions measures post latency in other channels while every reader of one message adds five
// reactions to it.
type Reactions struct {
	Typical

	PerS    int           // posts per second in the other channels
	Readers int           // connected members of the message's channel
	Within  time.Duration // the reactions are spread evenly over this time
}

// ReactionsSize returns the parameters used for the published results.
func ReactionsSize() Reactions {
	return Reactions{Typical: TypicalSize(), PerS: 200, Readers: 1000, Within: 10 * time.Second}
}

func reactionNames() []string { return []string{"+1", "tada", "heart", "eyes", "rocket"} }

// Run measures the p99 ack latency with and without the reactions, on the same cell.
func (b Reactions) Run(ctx context.Context, e *Env) ([]Row, error) {
	dir, remove, err := e.tempDir("reactions")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := b.startParley(ctx, e, dir)
	if err != nil {
		return nil, err
	}
	defer s.close()
	stop := keepAlive(ctx, []*subject{s})
	crowd, err := b.connectReaders(ctx, e, s.parley)
	if stop(); err != nil {
		return nil, err
	}
	defer crowd.close()
	r := Row{
		Workload: fmt.Sprintf("%d posts/s beside %d reactions in %s to a message with %d readers", b.PerS, b.Readers*len(reactionNames()), b.Within, b.Readers),
		Measure:  "ack latency p99, ms", Against: "without the reactions", Targets: atMost(1.5),
	}
	runs := make([][]runResult, 2)
	stop = keepAlive(ctx, []*subject{{load: crowd.sockets}})
	defer stop()
	for run := range e.Runs {
		quiet, err := s.measure(ctx, load.Plan{PerS: b.PerS, Warm: e.Warm, For: b.Within}, nil)
		if err != nil {
			return nil, err
		}
		busy, err := Beside{PerS: b.PerS}.measureDuring(ctx, s, func(ctx context.Context) error { return crowd.react(ctx, b.Within) })
		if err != nil {
			return nil, err
		}
		runs[0], runs[1] = append(runs[0], busy.runResult), append(runs[1], quiet)
		r.Notes = append(r.Notes, fmt.Sprintf("run %d: the reactions took %s; server CPU time %s, or %s without them", run+1, Short(busy.took), Short(busy.serverCPU), Short(quiet.serverCPU)))
	}
	stop()
	r.Counts = crowd.sockets.Counts()
	r.compare(runs, func(m runResult) float64 { return ms(m.Ack.P99) })
	return []Row{r}, nil
}

// reactors are the connected members of one channel.
type reactors struct {
	channel topology.ChannelID
	sockets *load.Load
	clients []*client.Client
}

func (b Reactions) connectReaders(ctx context.Context, e *Env, c *cluster.Cluster) (*reactors, error) {
	edges, err := c.Edges()
	if err != nil {
		return nil, err
	}
	seeded, err := c.Seed(ctx, cluster.Seed{Prefix: "reader", Users: b.Readers, Channels: 1, Members: b.Readers})
	if err != nil {
		return nil, err
	}
	r := &reactors{channel: seeded.Channels[0].ID}
	for _, u := range seeded.Users {
		api, err := client.New(client.Config{URL: "http://" + edges[0], Token: u.Token})
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, api)
	}
	r.sockets, err = e.openSockets(ctx, "readers", edges, seeded, nil)
	return r, err
}

func (r *reactors) close() {
	r.sockets.Close()
	for _, c := range r.clients {
		c.Close()
	}
}

// react posts a message, adds everyone's reactions on schedule and verifies the counts.
func (r *reactors) react(ctx context.Context, within time.Duration) error {
	posted, err := r.clients[0].Post(ctx, r.channel, chat.PostRequest{Text: "We shipped!"})
	if err != nil {
		return err
	}
	var g errgroup.Group
	names, began := reactionNames(), time.Now()
	total := len(names) * len(r.clients)
	for n := 0; n < total && err == nil; n++ {
		g.Go(func() error {
			_, err := r.clients[n%len(r.clients)].SetReaction(ctx, r.channel, posted.MessageID, names[n/len(r.clients)], true)
			return err
		})
		err = sleep.For(ctx, time.Until(began.Add(within*time.Duration(n+1)/time.Duration(total))))
	}
	if err := errors.Join(err, g.Wait()); err != nil {
		return err
	}
	m, err := r.clients[0].Message(ctx, r.channel, posted.MessageID)
	var counted uint64
	for _, reaction := range m.Reactions {
		counted += reaction.Count
	}
	if err == nil && counted != uint64(total) {
		return problem.New(problem.Internal, "the message has %d reactions after %d were acknowledged", counted, total)
	}
	return err
}
