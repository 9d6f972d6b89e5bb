package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"parley/chaos/canary"
	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Two teams of users, each with its own channel, take turns. One posts while the other's history is
// checked, so the measurement has no gaps.
const (
	teams        = 2
	teamSize     = 3
	postInterval = 500 * time.Millisecond
	postTimeout  = 30 * time.Second
	// maxUnchecked bounds the rounds that wait for a check during an outage.
	maxUnchecked = 20
)

// checks lists the guarantees that need no fault and no append log.
func checks() []string {
	return []string{"kept", "order", "stream", "published", "retry", "leak"}
}

// worker runs the rounds of one canary.
type worker struct {
	*Probe

	canary  *canary.Workspace
	cell    string
	clock   *clock
	created time.Time
	// failed means that the history can no longer be checked, so the cell needs a new canary.
	failed atomic.Bool
	cancel context.CancelFunc // ends the current round early
	done   chan struct{}
	rounds int
}

// team holds what a team's next check needs from earlier rounds.
type team struct {
	people    []swarm.Person
	checked   map[topology.ChannelID]chat.Message
	unchecked []string // history files
}

func (p *Probe) startWorker(ctx context.Context, w *canary.Workspace, cell string, c *clock) *worker {
	active, cancel := context.WithCancel(ctx)
	out := &worker{Probe: p, canary: w, cell: cell, clock: c, created: time.Now(), cancel: cancel, done: make(chan struct{})}
	for _, name := range checks() { // so that an alert sees the first violation as an increase
		p.metrics.violations.WithLabelValues(cell, name)
	}
	p.Log.Info("measuring a cell", "cell", cell, "canary", w.Slug)
	p.work.Go(func() {
		defer close(out.done)
		if err := out.run(ctx, active); err != nil {
			out.failed.Store(true)
			p.Log.Error("failed to start a round", "cell", cell, "err", err)
		}
	})
	return out
}

// retire stops a worker, if there is one, after a last check of its history.
func (w *worker) retire() {
	if w != nil {
		w.cancel()
		<-w.done
	}
}

// run starts rounds until active is done.
func (w *worker) run(ctx, active context.Context) error {
	var all [teams]*team
	for i := range all {
		all[i] = &team{people: w.canary.People[i*teamSize:][:teamSize], checked: map[topology.ChannelID]chat.Message{}}
		defer w.abandon(all[i])
	}
	current, err := w.startRound(ctx, all[0])
	for i := 0; err == nil && current != nil; i++ {
		var next *canary.Load
		if sleep.For(active, w.Round) == nil {
			next, err = w.startRound(ctx, all[(i+1)%teams])
		}
		w.finishRound(ctx, all[i%teams], current)
		current = next
	}
	return err
}

func (w *worker) startRound(ctx context.Context, t *team) (*canary.Load, error) {
	w.rounds++
	people, script := slices.Clone(t.people), swarm.Script{}
	for i := range people {
		people[i].Name += fmt.Sprint("-", w.rounds) // rounds may be checked together
		script = append(script, swarm.Line{At: time.Duration(i+1) * postInterval, Author: i, Text: "probe", Root: -1})
	}
	load, err := canary.NewLoad(filepath.Join(w.Dir, fmt.Sprintf("%s-%d.jsonl", w.canary.Slug, w.rounds)), swarm.Config{
		People: people, Script: script, Speed: 1, TLS: w.TLS, OpMax: postTimeout,
	})
	if err == nil {
		load.Recorder.Watch(w.clock.observe)
		load.Start(ctx)
	}
	return load, err
}

// finishRound checks the team's unchecked rounds. It postpones that after a post with an unknown outcome,
// which could still be committed, and while the final state cannot be read.
func (w *worker) finishRound(ctx context.Context, t *team, load *canary.Load) {
	load.Stop(ctx)
	progress := load.Progress("")
	closeErr := load.Recorder.Close()
	if w.failed.Load() || progress.OK == 0 && progress.Frames == 0 { // it has no promise to check
		removeFiles([]string{load.File})
		return
	}
	t.unchecked = append(t.unchecked, load.File)
	err := errors.New("a post has an unknown outcome")
	if closeErr == nil && progress.Unknown == 0 && load.Idle() && ctx.Err() == nil {
		err = w.check(ctx, t)
	}
	if closeErr != nil || err != nil && len(t.unchecked) >= maxUnchecked {
		w.failed.Store(true)
		w.Log.Error("cannot check the canary's history; replacing the canary", "cell", w.cell, "err", cmp.Or(closeErr, err))
		w.abandon(t)
	}
}

// abandon counts the team's unchecked rounds as inconclusive.
func (w *worker) abandon(t *team) {
	w.metrics.rounds.WithLabelValues(w.cell, string(check.Inconclusive)).Add(float64(len(t.unchecked)))
	removeFiles(t.unchecked)
	t.unchecked = nil
}

// check reads the messages since the last check, and verifies the unchecked rounds against them.
func (w *worker) check(ctx context.Context, t *team) error {
	final := filepath.Join(w.Dir, fmt.Sprintf("%s-%d-final.jsonl", w.canary.Slug, w.rounds))
	files := append(slices.Clone(t.unchecked), final)
	newest, err := w.readFinalState(ctx, t, final)
	var run *check.Run
	if err == nil {
		run, err = check.Load(files...)
	}
	if err != nil {
		removeFiles([]string{final})
		return err
	}
	report := run.Check(check.Options{Key: history.DefaultKey, Only: checks()})
	w.metrics.rounds.WithLabelValues(w.cell, string(report.Verdict())).Add(float64(len(t.unchecked)))
	for _, c := range report.Checks {
		if c.Verdict == check.Violated {
			w.metrics.violations.WithLabelValues(w.cell, c.Name).Inc()
			w.Log.Error("a guarantee was violated", "cell", w.cell, "check", c.Name, "violation", c.First)
			w.failed.Store(true) // later rounds would report the same damage
		}
	}
	if report.Verdict() == check.Violated {
		w.keep(files)
	} else {
		removeFiles(files)
	}
	maps.Copy(t.checked, newest)
	t.unchecked = nil
	return nil
}

func (w *worker) readFinalState(ctx context.Context, t *team, file string) (newest map[topology.ChannelID]chat.Message, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	load, err := canary.NewLoad(file, swarm.Config{People: t.people, Script: swarm.Script{{}}, Speed: 1, TLS: w.TLS, OpMax: postTimeout, Checked: t.checked})
	if err != nil {
		return nil, err
	}
	newest = map[topology.ChannelID]chat.Message{}
	load.Recorder.Watch(func(r history.Record) {
		if r.Kind == history.Final {
			newest[r.Channel] = chat.Message{MessageID: r.MessageID, Seq: r.Seq}
		}
	})
	return newest, errors.Join(load.Conclude(ctx), load.Recorder.Close())
}

// maxKept bounds the violations whose histories stay on disk.
const maxKept = 100

func (w *worker) keep(files []string) {
	if w.kept.Add(1) > maxKept {
		removeFiles(files)
	}
}

func removeFiles(files []string) {
	for _, f := range files {
		_ = os.Remove(f) // it may be gone already
	}
}
