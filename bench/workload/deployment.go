package workload

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"parley/bench/archive"
	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// deployment describes a server that receives open-loop load.
type deployment struct {
	name   string
	binary string // "" = the raw durable hub
	// standby gives the workspace a standby in another process. If apart, the simulated round-trip time, is
	// not 0, the standby is in another region instead, and in the same process, which simulates the delay.
	standby bool
	apart   time.Duration
	// workspaces, if not 0, divides the population evenly among that many workspaces.
	workspaces int
}

// startTrials starts the deployments with the same population. end stops them and removes dir.
func (s Search) startTrials(ctx context.Context, e *Env, t Typical, deployments []deployment) (_ *trials, dir string, end func(), err error) {
	if err := t.validate(); err != nil {
		return nil, "", nil, err
	}
	if err := s.validateSearch(); err != nil {
		return nil, "", nil, err
	}
	ts := &trials{env: e, seed: s.Seed, count: map[*subject]uint64{}}
	if ts.texts, err = e.loadTexts(); err != nil {
		return nil, "", nil, err
	}
	dir, remove, err := e.tempDir("open-loop")
	if err != nil {
		return nil, "", nil, err
	}
	end = func() {
		for _, one := range ts.subjects {
			one.close()
		}
		remove()
	}
	quiet := *e
	quiet.Say = func(string) {} // the load generator's progress would hide the server and the rate of a trial
	for i, d := range deployments {
		e.Say(d.name + ": starting and seeding")
		stop := keepAlive(ctx, ts.subjects)
		one, err := d.start(ctx, &quiet, t, filepath.Join(dir, strconv.Itoa(i)))
		if stop(); err != nil {
			end()
			return nil, "", nil, problem.Wrap(err, problem.KindOf(err), "%s: %s", d.name, problem.Show(err))
		}
		one.name = d.name
		ts.subjects = append(ts.subjects, one)
	}
	return ts, dir, end, nil
}

// start starts the server, seeds it and connects the online users in the primary's region.
func (d deployment) start(ctx context.Context, e *Env, t Typical, dir string) (*subject, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	if d.binary == "" {
		return e.hubSubject(ctx, dir, true, t.subscriptions())
	}
	cfg := cluster.Config{Binary: d.binary, Dir: filepath.Join(dir, "data"), Apart: d.apart, TLS: e.tls}
	c, err := cluster.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	l, err := d.populate(ctx, e, t, c)
	if err != nil {
		c.Stop()
		return nil, err
	}
	return &subject{proc: c, parley: c, load: l}, nil
}

func (d deployment) populate(ctx context.Context, e *Env, t Typical, c *cluster.Cluster) (_ *load.Load, err error) {
	seed, online := t.population()
	var seeded cluster.People
	if d.workspaces > 0 {
		seed.Users, seed.Channels = seed.Users/d.workspaces, seed.Channels/d.workspaces
		seeded, err = c.SeedWorkspaces(ctx, d.workspaces, seed)
	} else {
		seeded, err = c.Seed(ctx, seed)
	}
	if err == nil && d.standby && d.apart == 0 {
		err = c.StartSecondCell(ctx)
	}
	if err == nil && d.standby {
		err = c.AddStandby(ctx)
	}
	if err != nil {
		return nil, err
	}
	edges, err := c.Edges()
	if err != nil {
		return nil, err
	}
	return e.connectAt(ctx, c, edges[:1], seeded, online)
}

// loadTexts returns the message texts for open-loop load.
func (e *Env) loadTexts() (load.Texts, error) {
	if e.Texts == "" {
		return load.NewTexts(archive.GenerateTexts()), nil
	}
	e.Say("reading message texts")
	texts, err := archive.ReadTexts(e.Texts)
	return load.NewTexts(texts), err
}

// textsNote says where the message texts come from.
func (e *Env) textsNote() string {
	if e.Texts == "" {
		return "The message texts are generated, with 11 words on average and a Zipf-distributed vocabulary."
	}
	return fmt.Sprintf("The message texts come from the Slack export `%s`.", filepath.Base(e.Texts))
}
