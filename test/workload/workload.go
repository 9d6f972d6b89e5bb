// Package workload runs simulated users against a cluster during a test, and then checks the
// history that they recorded.
package workload

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// Timeout bounds every wait. It is long so that tests pass on a heavily loaded machine.
const Timeout = testcluster.Timeout

const (
	faultName      = "operation"
	scriptLines    = 2000
	postsPerSecond = 20
	quietPeriod    = 1500 * time.Millisecond // longer than the interval of a shard's beacons
)

// Users is a group of simulated users who post and read in one workspace.
type Users struct {
	t                 testing.TB
	swarm             *swarm.Swarm
	recorder          *history.Recorder
	workspace         topology.WorkspaceID
	file              string
	stopPosts, logOff context.CancelFunc
	done              chan struct{}
	fastInARow        atomic.Int64
}

// SeedArgs returns the arguments of the parley command whose output Start needs.
func SeedArgs(workspace string) []string {
	return []string{"seed", "--workspace", workspace, "--users", "12", "--channels", "4", "--members-per-channel", "8"}
}

// Start connects the seeded users, spread over the edges, and returns once they are posting.
func Start(tb testing.TB, seeded []byte, edges ...string) *Users {
	tb.Helper()
	return StartFrom(tb, nil, seeded, edges...)
}

// StartFrom is like Start, but the users connect from a machine. nil is the host.
func StartFrom(tb testing.TB, from *testcluster.Machine, seeded []byte, edges ...string) *Users {
	tb.Helper()
	in, err := swarm.ReadSeeded(seeded)
	testutil.Must(tb, err)
	u := &Users{t: tb, file: filepath.Join(tb.TempDir(), "history.jsonl"), done: make(chan struct{})}
	if u.recorder, err = history.Create(u.file); err != nil {
		tb.Fatal(err)
	}
	rotated := func(i int) []string { return slices.Concat(edges[i%len(edges):], edges[:i%len(edges)]) }
	people := in.People(history.RoleSwarm, rotated)
	u.workspace = people[0].Workspace
	u.swarm, err = swarm.New(swarm.Config{
		People: people, Script: swarm.Chatter(1, scriptLines, postsPerSecond), Speed: 1, Loop: true,
		History: u.recorder, Seal: history.NewSealer(history.DefaultKey), OpMax: Timeout, Dial: from.Dial, OnDue: u.timePost,
	})
	testutil.Must(tb, err)
	online, logOff := context.WithCancel(tb.Context())
	posting, stopPosts := context.WithCancel(online)
	u.logOff, u.stopPosts = logOff, stopPosts
	go func() { u.swarm.Run(online, posting); close(u.done) }()
	tb.Cleanup(func() { logOff(); <-u.done })
	ctx, cancel := context.WithTimeout(tb.Context(), Timeout)
	defer cancel()
	testutil.Must(tb, u.swarm.Settle(ctx))
	u.AwaitPosts()
	u.recorder.Add(history.Record{Kind: history.Fault, Name: faultName, State: history.Begin})
	return u
}

// AwaitPosts waits until the cluster has acknowledged several more posts.
func (u *Users) AwaitPosts() {
	u.t.Helper()
	want := u.swarm.Progress("").OK + postsPerSecond/2
	Until(u.t, "posts are acknowledged", func() bool { return u.swarm.Progress("").OK >= want })
}

// AwaitFastPosts waits until no post has been slow for five seconds.
func (u *Users) AwaitFastPosts() {
	u.t.Helper()
	u.fastInARow.Store(0)
	Until(u.t, "posts are fast", func() bool { return u.fastInARow.Load() >= 5*postsPerSecond })
}

func (u *Users) timePost() (acked func()) {
	due := time.Now()
	return func() {
		if u.fastInARow.Add(1); time.Since(due) >= check.SlowPost {
			u.fastInARow.Store(0)
		}
	}
}

// Failover calls promote, which fails the workspace over, and waits for posts to resume. It records
// the period, so that Verify allows the loss of the read positions that were not yet replicated.
func (u *Users) Failover(promote func()) {
	u.t.Helper()
	since := time.Now()
	promote()
	u.AwaitPosts()
	u.recorder.Add(history.Record{Kind: history.Failover, Workspace: u.workspace, SinceUS: since.UnixMicro(), UntilUS: time.Now().UnixMicro()})
}

// Verify stops the users. It fails the test if a post failed, or if a message was lost, duplicated,
// reordered or not delivered. It returns the number of sockets that closed since Start.
func (u *Users) Verify() (closedSockets int) {
	u.t.Helper()
	u.recorder.Add(history.Record{Kind: history.Fault, Name: faultName, State: history.Ended})
	u.recorder.Add(history.Record{Kind: history.Healed})
	u.AwaitPosts()
	u.stop()
	run, err := check.Load(u.file)
	testutil.Must(u.t, err)
	report := run.Check(check.Options{Key: history.DefaultKey})
	for _, r := range report.Checks {
		if r.Verdict == check.Violated && !r.Late {
			u.t.Errorf("check %s: %s", r.Name, r.First)
		}
	}
	p := u.swarm.Progress("")
	if p.Failed+p.Unknown > 0 {
		u.t.Errorf("%d posts failed, and %d have an unknown outcome", p.Failed, p.Unknown)
	}
	u.t.Logf("%d posts acknowledged, the slowest in %v; %d sockets closed", p.OK, time.Duration(p.MaxUS)*time.Microsecond, report.Closes[faultName])
	return report.Closes[faultName]
}

// stop waits for outstanding deliveries, disconnects the users and records the final history.
func (u *Users) stop() {
	u.t.Helper()
	u.stopPosts()
	frames, since := int64(-1), time.Now()
	Until(u.t, "all messages are delivered", func() bool {
		if now := u.swarm.Progress("").Frames; now != frames || !u.swarm.Idle() {
			frames, since = now, time.Now()
		}
		return time.Since(since) > quietPeriod
	})
	u.recorder.Add(history.Record{Kind: history.End})
	u.logOff()
	<-u.done
	testutil.Must(u.t, u.swarm.Conclude(u.t.Context()))
	testutil.Must(u.t, u.recorder.Close())
}

// Until waits until the condition holds, and fails the test after Timeout.
func Until(tb testing.TB, what string, holds func() bool) {
	tb.Helper()
	testutil.Eventually(tb, what, holds)
}
