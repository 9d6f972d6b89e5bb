//go:build e2e

package terraform_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/swarm"
)

// people is a set of simulated users who chat and record a history while Terraform runs.
type people struct {
	*swarm.Swarm
	rec            *history.Recorder
	file           string
	silence, leave context.CancelFunc
	done           chan struct{}
}

const doing = "terraform apply" // the fault name in the history

// gather connects a workspace's users to both edges and starts the workload.
func (c *cluster) gather(t *testing.T, workspace string) *people {
	t.Helper()
	in, err := swarm.ReadSeeded(c.parley(t, nil, "seed", "--workspace", workspace, "--users", "12", "--channels", "4", "--members-per-channel", "8"))
	if err != nil {
		t.Fatal(err)
	}
	p := &people{file: filepath.Join(t.TempDir(), "people.jsonl"), done: make(chan struct{})}
	if p.rec, err = history.Create(p.file); err != nil {
		t.Fatal(err)
	}
	edges := []string{c.edges["eu"], c.edges["us"]}
	const lines, perS = 2000, 20
	p.Swarm, err = swarm.New(swarm.Config{
		People: in.People(history.RoleSwarm, func(i int) []string { return []string{edges[i%2], edges[(i+1)%2]} }),
		Script: swarm.Chatter(1, lines, perS), Speed: 1, Loop: true, History: p.rec, Seal: history.NewSealer(history.DefaultKey), OpMax: time.Minute,
	})
	if err != nil {
		t.Fatal(err)
	}
	listen, leave := context.WithCancel(t.Context())
	talk, silence := context.WithCancel(listen)
	p.leave, p.silence = leave, silence
	t.Cleanup(p.leave)
	go func() { p.Run(listen, talk); close(p.done) }()
	settle, cancel := context.WithTimeout(t.Context(), startMax)
	defer cancel()
	if err := p.Settle(settle); err != nil {
		t.Fatal(err)
	}
	return p
}

// during records do as a fault, so that sockets that close while it runs are counted.
func (p *people) during(do func()) {
	p.rec.Add(history.Record{Kind: history.Fault, Name: doing, State: history.Begin})
	do()
	p.rec.Add(history.Record{Kind: history.Fault, Name: doing, State: history.Ended})
}

// part stops the workload and checks that no socket closed and no message was lost or duplicated.
func (p *people) part(t *testing.T) {
	t.Helper()
	p.rec.Add(history.Record{Kind: history.Healed})
	said := p.Progress("").OK
	until(t, "users continue to post", func() bool { return p.Progress("").OK >= said+20 })
	p.silence()
	frames, since := int64(-1), time.Now()
	until(t, "all messages are delivered", func() bool {
		if now := p.Progress("").Frames; now != frames {
			frames, since = now, time.Now()
		}
		return p.Idle() && time.Since(since) > 1500*time.Millisecond
	})
	p.rec.Add(history.Record{Kind: history.End})
	p.leave()
	<-p.done
	if err := p.Conclude(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.rec.Close(); err != nil {
		t.Fatal(err)
	}
	run, err := check.Load(p.file)
	if err != nil {
		t.Fatal(err)
	}
	report := run.Check(check.Options{Key: history.DefaultKey})
	for _, r := range report.Checks {
		t.Logf("%s: %s, %d examined %s", r.Name, r.Verdict, r.Examined, r.First)
		if r.Verdict == check.Violated && !r.Late {
			t.Errorf("%s: %s", r.Name, r.First)
		}
	}
	if n := report.Closes[doing]; n > 0 {
		t.Errorf("%d sockets closed", n)
	}
	t.Logf("%d messages, pauses %+v", p.Progress("").OK, report.Pauses)
}

func until(t *testing.T, what string, is func() bool) {
	t.Helper()
	tick, late := time.NewTicker(50*time.Millisecond), time.After(startMax)
	defer tick.Stop()
	for !is() {
		select {
		case <-tick.C:
		case <-late:
			t.Fatalf("timed out after %s waiting until %s", startMax, what)
		}
	}
}
