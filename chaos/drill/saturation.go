package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"parley/chaos/history"
	"parley/chaos/report"
	"parley/chaos/swarm"
	"parley/client"
	"parley/controlplane/state"
	"parley/internal/sleep"
	"parley/internal/testkit/process"
	"parley/internal/wire/chat"
)

// SaturationDrill is the drill that overloads all machines. Config.Length sets its length.
const SaturationDrill = "machines-saturation"

const (
	defaultSaturation = time.Minute
	lossPercent       = 1
	// Each machine gets a workspace with up to this many users per processor, who keep posts in flight.
	floodUsersPerCPU, maxFloodUsers, postsInFlight = 32, 512, 4
)

// saturateMachines overloads all machines while they lose packets, and counts what the control plane does
// although none has failed.
func saturateMachines(ctx context.Context, w *cluster) error {
	people, err := w.seedFlood(ctx)
	if err != nil {
		return err
	}
	length, began, elections := cmp.Or(w.cfg.Length, w.scaled(defaultSaturation)), time.Now(), w.countElections()
	if elections == 0 {
		return errors.New("cannot count elections, because no machine has logged the first one")
	}
	if err := w.step("saturation", func() error { return w.floodMachines(ctx, people, length) }); err != nil {
		return err
	}
	failovers, failoversErr := w.countAudited(ctx, string(state.Failover), began)
	degraded, err := w.countAudited(ctx, string(state.StandbyDegraded), began)
	if err = errors.Join(failoversErr, err); err != nil {
		return err
	}
	if w.reportNote("%d failovers, %d degradations of standbys and %d elections", failovers, degraded, w.countElections()-elections); failovers > 0 {
		w.reportViolation("failover", true, "%d failovers in %s, although no machine had failed", failovers, length)
	}
	for _, m := range w.machines.all {
		err = errors.Join(err, m.Alive())
	}
	return err
}

// seedFlood creates a workspace per machine, and waits until they have standbys.
func (w *cluster) seedFlood(ctx context.Context) (people []swarm.Person, _ error) {
	size := min(floodUsersPerCPU*runtime.NumCPU(), maxFloodUsers)
	for _, m := range w.machines.all {
		slug := "flood-" + m.id
		if err := w.retryCLI(ctx, "workspace", "create", "--slug", slug, "--region", m.Region); err != nil {
			return nil, err
		}
		in, err := w.seed(ctx, slug, "flood", size, size/2, 4)
		if err != nil {
			return nil, err
		}
		people = append(people, in.People(history.RoleSwarm, w.machines.edges)...)
	}
	return people, w.waitForMachines(ctx)
}

// floodMachines posts in closed loops, and drops packets meanwhile if the machines have namespaces.
func (w *cluster) floodMachines(ctx context.Context, people []swarm.Person, length time.Duration) (err error) {
	loss := "no packet loss, which needs network namespaces"
	if n := w.machines.network; n != nil {
		if err := n.SetLoss(ctx, lossPercent); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, n.SetLoss(context.WithoutCancel(ctx), 0)) }()
		loss = fmt.Sprintf("%d %% packet loss", lossPercent)
	}
	idle := process.MeasureIdle()
	acked, err := w.flood(ctx, people, length)
	if err != nil {
		return err
	}
	w.reportNote("%s at %.0f posts per second, with the processors %.0f %% busy and %s", report.Duration(length),
		float64(acked)/length.Seconds(), 100-idle(), loss)
	if acked == 0 {
		return errors.New("no post of the flood was acknowledged")
	}
	return nil
}

// flood posts in closed loops for a period, and returns the number of acknowledged posts.
func (w *cluster) flood(ctx context.Context, people []swarm.Person, length time.Duration) (acked int64, _ error) {
	flooding, stop := context.WithCancel(ctx)
	f := closedLoop{}
	defer f.tasks.Wait()
	defer stop()
	for _, p := range people {
		if err := f.add(flooding, p, client.Config{Token: p.Token, Dial: w.machines.users.Dial}); err != nil {
			return 0, err
		}
	}
	err := sleep.For(ctx, length)
	return f.acked.Load(), err
}

// closedLoop sends each post as soon as an earlier one is acknowledged. It records no history.
type closedLoop struct {
	tasks sync.WaitGroup
	acked atomic.Int64
}

// add makes a user post until ctx is done.
func (f *closedLoop) add(ctx context.Context, p swarm.Person, cfg client.Config) error {
	var edges []*client.Client
	for _, cfg.URL = range p.Edges {
		c, err := client.New(cfg)
		if err != nil {
			return err
		}
		edges = append(edges, c)
	}
	stream, err := client.NewStream(edges, nil, nil)
	if err != nil {
		return err
	}
	f.tasks.Go(func() { _ = stream.Run(ctx) }) // a refused token shows as a lack of posts
	f.tasks.Go(func() {
		for range stream.Events() { // the events are only drained
		}
	})
	for i := range postsInFlight {
		f.tasks.Go(func() {
			for ctx.Err() == nil {
				next := time.Now().Add(postsInFlight * time.Second / floodRate)
				if _, err := stream.Post(ctx, p.Channels[i%len(p.Channels)], chat.PostRequest{Text: "flood"}); err == nil {
					f.acked.Add(1)
				}
				_ = sleep.For(ctx, time.Until(next)) // keeps the socket below its rate limit
			}
		})
	}
	return nil
}

// countElections returns how often the machines have logged that they became the leader.
func (w *cluster) countElections() (n int) {
	for _, m := range w.machines.all {
		n += strings.Count(m.Output(), "became leader")
	}
	return n
}
