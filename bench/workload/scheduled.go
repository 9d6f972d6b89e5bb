package workload

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/cluster"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Scheduled measures live posts while the scheduler sends many messages of one workspace.
type Scheduled struct {
	Typical // the users who post live in that workspace

	Messages int
	Within   time.Duration // the period over which the due times are spread
	PerS     int           // live posts per second
}

// ScheduledSize returns the parameters used for the published results.
func ScheduledSize() Scheduled {
	return Scheduled{Channels: 100, Members: 50, Online: 10, Sockets: 500, Messages: 100_000, Within: time.Minute, PerS: 100}
}

const (
	// schedulingRequests is the number of concurrent requests that store the messages.
	schedulingRequests = 8
	// schedulingSample is the number of requests from which the time to store all messages is estimated.
	schedulingSample = 400
)

// Run returns the latency of live posts in the same workspace and in another one, and the time to send
// all messages. Each run has a new server.
func (w Scheduled) Run(ctx context.Context, e *Env) ([]Row, error) {
	if w.Messages < 1 || w.Within <= 0 {
		return nil, problem.Field("messages", "must be at least 1, and be due within a positive duration")
	}
	defer isolateGenerators()()
	var quiet, busy [2][]runResult
	var late []float64
	for range e.Runs {
		err := e.withServer(ctx, w.Typical, deployment{name: "Parley", binary: e.Parley}, func(ts *trials) error {
			light, _, err := ts.addWorkspace(ctx, chatterSeed())
			if err != nil {
				return err
			}
			defer light.load.Close()
			subjects := []*subject{ts.subject, light}
			stop := keepAlive(ctx, subjects)
			b, err := w.newBacklog(ctx, e, ts.subject.parley)
			if stop(); err != nil {
				return err
			}
			defer b.close()
			err = w.measure(ctx, subjects, &quiet, func(ctx context.Context) error { return sleep.For(ctx, w.quietPeriod()) })
			if err != nil {
				return err
			}
			stop = keepAlive(ctx, subjects)
			err = sleep.For(ctx, time.Until(b.first))
			if stop(); err != nil {
				return err
			}
			if err := w.measure(ctx, subjects, &busy, b.await); err != nil {
				return err
			}
			late = append(late, b.done.Sub(b.first.Add(w.Within)).Seconds())
			return b.check(ctx)
		})
		if err != nil {
			return nil, err
		}
	}
	return w.rows(quiet, busy, late), nil
}

func (w Scheduled) rows(quiet, busy [2][]runResult, late []float64) []Row {
	name := fmt.Sprintf("%d scheduled messages due within %s", w.Messages, w.Within)
	var rows []Row
	for i, where := range []string{"the same workspace", "another workspace"} {
		r := disturbanceRow(fmt.Sprintf("%d posts/s in %s beside %s", w.PerS, where, name), busy[i], quiet[i], 3)
		r.Targets = atMost(max(3, math.Floor(10*ms(acceptableP99)/r.Floor.Median)/10))
		rows = append(rows, r)
	}
	r := Row{Workload: name, Measure: "time from the last due time until all are posted, s"}
	r.set(late, nil)
	return append(rows, r)
}

func (w Scheduled) quietPeriod() time.Duration { return min(w.Within, 20*time.Second) }

// measure posts in both workspaces until work returns.
func (w Scheduled) measure(ctx context.Context, subjects []*subject, into *[2][]runResult, work func(context.Context) error) error {
	own, err := subjects[0].measureWhile(ctx, w.PerS, func(ctx context.Context) error {
		other, err := subjects[1].measureWhile(ctx, w.PerS, work)
		into[1] = append(into[1], other)
		return err
	})
	into[0] = append(into[0], own)
	return err
}

// scheduledBacklog is a set of users whose messages are scheduled.
type scheduledBacklog struct {
	Scheduled

	authors     []*client.Client
	channels    []topology.ChannelID // of each author
	first, done time.Time
}

// newBacklog schedules the messages. The first is due after all are stored and the quiet period has passed.
func (w Scheduled) newBacklog(ctx context.Context, e *Env, c *cluster.Cluster) (*scheduledBacklog, error) {
	const members = 10
	channels := max(w.Messages/(members*chat.ScheduledPerUserMax/2), 4)
	people, err := c.Seed(ctx, cluster.Seed{Prefix: "author", Users: channels * members, Channels: channels, Members: members})
	if err != nil {
		return nil, err
	}
	b := &scheduledBacklog{Scheduled: w}
	for i, u := range people.Users {
		author, err := c.ClientWithToken(u.Token)
		if err != nil {
			return nil, err
		}
		b.authors, b.channels = append(b.authors, author), append(b.channels, people.Channels[i/members].ID)
	}
	began := time.Now()
	err = b.each(ctx, schedulingSample, func(ctx context.Context, i int) error {
		item, err := b.schedule(ctx, i, began.Add(24*time.Hour))
		if err != nil {
			return err
		}
		return b.authors[i%len(b.authors)].CancelScheduled(ctx, item.ID)
	})
	if err != nil {
		return nil, err
	}
	// The sample made two requests per message, which leaves a margin.
	b.first = time.Now().Add(time.Since(began)*time.Duration(w.Messages)/schedulingSample + w.quietPeriod() + 5*time.Second)
	e.Say(fmt.Sprintf("scheduling %d messages; the first is due in %s", w.Messages, time.Until(b.first).Round(time.Second)))
	err = b.each(ctx, w.Messages, func(ctx context.Context, i int) error {
		_, err := b.schedule(ctx, i, b.first.Add(w.Within/time.Duration(w.Messages)*time.Duration(i+1)))
		return err
	})
	if err == nil && time.Until(b.first) < w.quietPeriod() {
		err = problem.New(problem.Unavailable, "storing the messages took longer than estimated; run the benchmark on an idle machine")
	}
	return b, err
}

func (b *scheduledBacklog) each(ctx context.Context, n int, do func(context.Context, int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(schedulingRequests)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		all.Go(func() error { return do(ctx, i) })
	}
	return all.Wait()
}

func (b *scheduledBacklog) schedule(ctx context.Context, i int, at time.Time) (chat.Scheduled, error) {
	author := i % len(b.authors)
	return b.authors[author].Schedule(ctx, chat.ScheduleRequest{
		Kind: chat.ScheduledMessage, ChannelID: b.channels[author], At: new(chat.Timestamp(at.UnixMicro())),
		Text: fmt.Sprintf("Good morning! This is scheduled message %d, with the plan for today.", i),
	})
}

// await returns when the author of the last message has none left.
func (b *scheduledBacklog) await(ctx context.Context) error {
	for wait := time.Until(b.first.Add(b.Within)); ; wait = 250 * time.Millisecond {
		if err := sleep.For(ctx, wait); err != nil {
			return err
		}
		items, err := b.authors[(b.Messages-1)%len(b.authors)].Scheduled(ctx)
		if b.done = time.Now(); err != nil || len(items) == 0 {
			return err
		}
	}
}

// check returns an error unless the channels have as many messages as were scheduled.
func (b *scheduledBacklog) check(ctx context.Context) error {
	posted := 0
	for i, ch := range b.channels {
		if slices.Index(b.channels, ch) != i {
			continue
		}
		page, err := b.authors[i].Before(ctx, ch, "", 1)
		if err != nil {
			return err
		}
		if len(page.Messages) > 0 {
			posted += int(page.Messages[0].Seq) //nolint:gosec // at most a few times b.Messages
		}
	}
	if posted != b.Messages {
		return problem.New(problem.Internal, "%d messages were scheduled, but %d were posted", b.Messages, posted)
	}
	return nil
}

func (b *scheduledBacklog) close() {
	for _, author := range b.authors {
		author.Close()
	}
}
