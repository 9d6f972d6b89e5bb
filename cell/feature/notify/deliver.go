package notify

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/notify/mail"
	"parley/cell/feature/notify/push"
	"parley/internal/backoff"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// Concurrent pushes to one service, in total and for one class of a workspace. At 100 ms per
	// request, a broadcast can reach 1,280 pushes per second.
	pushesInFlight = 1024
	pushesPerClass = 128
	// A batch shares one check. It holds the pushes of batchWindow, up to pushBatchMax.
	batchWindow  = 20 * time.Millisecond
	pushBatchMax = 32
	// lanesMax limits the push services that have their own queue. Users choose their endpoints, so
	// any further hosts share one.
	lanesMax = 256

	// attemptsMax attempts span about 18 minutes: the delays are 1 s, 3 s, 9 s and so on.
	attemptsMax   = 8
	firstBackoff  = time.Second
	backoffFactor = 3

	errorQueueFull = "too many notifications were waiting for this provider"
)

// provider identifies a service that has its own queue and rate limit.
type provider struct{ kind, host string }

// delivery is a push to one device.
type delivery struct {
	notice
	ticket

	attempts  int
	rechecked bool // the user was active at an earlier check
}

// startPushes queues deliveries of one job after a delay.
func (e *engine) startPushes(delay time.Duration, ds []*delivery) {
	ds = slices.DeleteFunc(ds, func(d *delivery) bool {
		d.job.refs.Add(1)
		full := e.backlog.add(d.ticket)
		if full {
			e.finishPush(d, outcomeDropped, reasonFailed, errorQueueFull)
		}
		return full
	})
	e.queuePushes(delay, ds...)
}

// queuePushes queues deliveries of one workspace and class after a delay.
func (e *engine) queuePushes(delay time.Duration, ds ...*delivery) {
	if len(ds) == 0 {
		return
	}
	e.tasks.After(delay, func() {
		for p, group := range groupBy(ds, func(d *delivery) provider { return d.provider }) {
			e.lane(p).push(ds[0].place, ds[0].class, group...)
		}
	})
}

func groupBy[K comparable, T any](items []T, key func(T) K) map[K][]T {
	out := map[K][]T{}
	for _, item := range items {
		out[key(item)] = append(out[key(item)], item)
	}
	return out
}

// lane returns the queue of a push service.
func (e *engine) lane(p provider) *queue[*delivery] {
	e.lanesMu.Lock()
	defer e.lanesMu.Unlock()
	if e.lanes[p] == nil && len(e.lanes) >= lanesMax {
		maps.DeleteFunc(e.lanes, func(_ provider, q *queue[*delivery]) bool { return q.idle() })
		if len(e.lanes) >= lanesMax {
			p.host = ""
		}
	}
	if e.lanes[p] == nil {
		rate := float64(e.cfg.PushRate)
		size := min(max(1, int(rate*batchWindow.Seconds())), pushBatchMax)
		e.lanes[p] = newQueue(queueLimits{rate: rate, batch: size, inFlight: pushesInFlight, perClass: pushesPerClass}, &e.tasks, e.sendPushes)
	}
	return e.lanes[p]
}

// sendPushes checks a batch and starts a request for each push that is still wanted.
func (e *engine) sendPushes(ctx context.Context, b *batch[*delivery]) {
	checks := map[*job]*checked{}
	err := e.step(ctx, b.place, b.class, func(ctx context.Context, ws directory.Workspace) (err error) {
		for j, ds := range groupBy(b.items, func(d *delivery) *job { return d.job }) {
			us := slices.Collect(maps.Keys(groupBy(ds, func(d *delivery) topology.UserID { return d.user })))
			if checks[j], err = e.check(ctx, ws, &j.post, us); err != nil {
				return err
			}
		}
		return nil
	})
	var postponed []*delivery
	skipped := 0
	for _, d := range b.items {
		switch {
		case errors.Is(err, errGone) || d.job.state.dropped.Load(): // another worker or cell takes over
			e.backlog.remove(d.ticket)
			e.release(d.job)
		case err != nil && e.tooOld(&d.job.post):
			e.finishPush(d, outcomeDropped, reasonTooOld, "")
		case err != nil:
			postponed = append(postponed, d)
		case e.startPush(b, d, checks[d.job]):
			continue
		}
		skipped++
	}
	e.queuePushes(postponeDelay, postponed...)
	b.finish(skipped, err == nil)
}

// startPush starts the request for a delivery and returns true, or records why it is not sent now.
func (e *engine) startPush(b *batch[*delivery], d *delivery, c *checked) bool {
	why := c.reasonAgainst(&d.notice, d.device)
	if d.isDuplicate(d.device, why == "") {
		e.backlog.remove(d.ticket)
		e.release(d.job)
		return false
	}
	if delay := e.recheckDelay(); why == reasonActive && !d.rechecked && delay > 0 {
		d.rechecked = true
		e.record(d.notice, result{Target: d.device, Kind: d.provider.kind, Reason: reasonRecheck}, nil)
		e.backlog.postpone(&d.ticket, time.Now().Add(delay))
		e.queuePushes(delay, d)
		return false
	}
	if why != "" {
		e.finishPush(d, outcomeOf(why), why, "")
		return false
	}
	devices := c.recipients[d.user].Devices
	i := indexOfDevice(devices, d.device)
	if i < 0 {
		e.finishPush(d, outcomeSuppressed, reasonNoDevices, "")
		return false
	}
	says := c.contentFor(d.user)
	m := push.Message{Urgent: d.job.incident || d.trigger != triggerAll, Payload: chat.PushPayload{
		ID: string(d.job.ID), WorkspaceID: d.place.Workspace, UserID: d.user, ChannelID: d.job.channel.Channel,
		MessageID: d.job.ID, ThreadRoot: d.job.Root, Title: says.Title, Body: says.Body, Path: says.Path,
	}}
	e.tasks.Go(func(ctx context.Context) {
		defer b.finish(1, false)
		if failure := e.push(ctx, d.place, devices[i], m); failure == nil || ctx.Err() == nil {
			e.afterPush(d, failure)
		}
	})
	return true
}

// afterPush records the result of an attempt, and schedules the next one if there is any.
func (e *engine) afterPush(d *delivery, failure *push.Error) {
	d.attempts++
	o, retryIn := e.judge(d.ticket, d.attempts, failure)
	switch o {
	case outcomeSent:
		e.finishPush(d, o, reasonSent, "")
	case outcomeRetried:
		e.metrics.count(d.provider.kind, o)
		if d.attempts == 1 {
			e.record(d.notice, result{Target: d.device, Kind: d.provider.kind, Reason: reasonPending, Error: failure.Reason}, nil)
		}
		e.queuePushes(retryIn, d)
	default:
		e.finishPush(d, o, reasonFailed, failure.Reason)
	}
}

// judge returns the outcome of a push or email attempt and, for outcomeRetried, the delay.
func (e *engine) judge(t ticket, attempts int, failure *push.Error) (o outcome, retryIn time.Duration) {
	if failure == nil {
		e.metrics.latency.WithLabelValues(t.provider.kind).Observe(time.Since(t.due).Seconds())
		return outcomeSent, 0
	}
	if failure.Class == push.Gone {
		return outcomeGone, 0
	}
	e.warn("sending through "+t.provider.kind, t.place, failure)
	delay, exhausted := backoff.Policy{First: firstBackoff, Factor: backoffFactor}.Delay(attempts-1), attempts >= attemptsMax
	if t.provider.kind == kindEmail {
		delay, exhausted = mail.RetryDelay(attempts), time.Since(t.due) > mail.RetryPeriod
	}
	if failure.Class != push.Retry || exhausted {
		return outcomeFailed, 0
	}
	return outcomeRetried, max(failure.RetryAfter, delay)
}

func (e *engine) finishPush(d *delivery, o outcome, why reason, errorText string) {
	e.metrics.count(d.provider.kind, o)
	e.record(d.notice, result{Target: d.device, Kind: d.provider.kind, Reason: why, Error: errorText}, func() {
		e.backlog.remove(d.ticket)
		e.release(d.job)
	})
}
