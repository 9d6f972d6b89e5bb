package canary

import (
	"context"
	"errors"
	"os"
	"time"

	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/internal/sleep"
)

// ActivityMix is the fraction of a drill's posts that an edit, deletion, reaction or direct message follows.
const ActivityMix = 0.25

// PostTimeout is how long a drill's user retries a post.
const PostTimeout = 60 * time.Second

const (
	quietPeriod  = 1500 * time.Millisecond // longer than the interval of a shard's beacons
	quietTimeout = 60 * time.Second
	finalTimeout = 5 * time.Minute
)

// Load is a swarm with the history that it writes.
type Load struct {
	*swarm.Swarm

	People   []swarm.Person
	Recorder *history.Recorder
	File     string
	// BeforeFinalRead, if set, runs after the users have disconnected. It may replace Swarm.
	BeforeFinalRead func() error

	stopPosting, disconnect context.CancelFunc
	done                    chan struct{}
}

// NewLoad creates a swarm that repeats its script and records its history in file, which it replaces.
func NewLoad(file string, cfg swarm.Config) (_ *Load, err error) {
	_ = os.Remove(file) // left by an earlier run
	l := &Load{People: cfg.People, File: file, done: make(chan struct{})}
	if l.Recorder, err = history.Create(file); err != nil {
		return nil, err
	}
	cfg.History, cfg.Seal, cfg.Loop = l.Recorder, history.NewSealer(history.DefaultKey), true
	if l.Swarm, err = swarm.New(cfg); err != nil {
		return nil, errors.Join(err, l.Recorder.Close())
	}
	return l, nil
}

// Start connects the users. They post until StopPosting, and receive events until Stop or Finish.
func (l *Load) Start(ctx context.Context) {
	online, disconnect := context.WithCancel(ctx)
	posting, stopPosting := context.WithCancel(online)
	l.disconnect, l.stopPosting = disconnect, stopPosting
	go func() { l.Run(online, posting); close(l.done) }()
}

// StopPosting stops the script. Posts in flight continue.
func (l *Load) StopPosting() { l.stopPosting() }

// Stop waits for the traffic in flight, and disconnects the users.
func (l *Load) Stop(ctx context.Context) {
	l.stopPosting()
	until := time.Now().Add(quietTimeout)
	last, since := int64(-1), time.Now()
	for time.Now().Before(until) && sleep.For(ctx, 100*time.Millisecond) == nil {
		if now := l.Progress("").Frames; now != last || !l.Idle() {
			last, since = now, time.Now()
		}
		if time.Since(since) >= quietPeriod && l.DirectDelivered() {
			break
		}
	}
	l.Recorder.Add(history.Record{Kind: history.End})
	l.disconnect()
	<-l.done
}

// Finish stops the users, records the final state and closes the history.
func (l *Load) Finish(ctx context.Context) (err error) {
	l.Stop(ctx)
	if l.BeforeFinalRead != nil {
		err = l.BeforeFinalRead()
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, finalTimeout)
		defer cancel()
		err = l.Conclude(ctx)
	}
	return errors.Join(err, l.Recorder.Close())
}
