package notify

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/notify/mail"
	"parley/cell/feature/notify/push"
	"parley/cell/store/presence"
	"parley/internal/topology"
)

const (
	// Concurrent SMTP sessions, in total and for one class of a workspace.
	emailsInFlight = 16
	emailsPerClass = 4
	// digestMax limits the messages in a digest, which keeps the newest.
	digestMax = 100
	// replayGrace is the least time for which a digest collects messages, unless the delay is
	// shorter. It keeps an overdue digest in one piece after a restart or a move.
	replayGrace = 2 * time.Second

	errorDigestFull = "the digest was full of newer messages"
)

// digests holds the pending email of all users.
type digests struct {
	queue *queue[*digest]

	mu    sync.Mutex
	users map[directory.UserRef]*mailbox
}

// mailbox holds a user's messages for the next digest. A user has one digest at a time, so that
// results are recorded in order. The mailbox exists until that digest is finished and no message waits.
type mailbox struct{ waiting []digestItem }

type digestItem struct {
	notice
	ticket
}

// digest is one email. It takes its items at the first attempt, so a retry has the same content and
// ID unless the user has read some of it.
type digest struct {
	user      directory.UserRef
	class     class
	items     []digestItem
	attempts  int
	rechecked bool // the user was active at an earlier check
}

// addToDigest adds a message to the user's next digest, and schedules that digest if necessary.
func (e *engine) addToDigest(n notice, c class) {
	user := directory.UserRef{Place: n.job.channel.Place, User: n.user}
	item := digestItem{notice: n, place: user.Place, provider: provider{kind: kindEmail}, class: c, due: n.job.time().Add(e.cfg.EmailDelay)}
	n.job.refs.Add(1)
	if e.backlog.add(item.ticket) {
		e.metrics.count(kindEmail, outcomeDropped)
		e.finishItem(item, reasonFailed, errorQueueFull)
		return
	}
	e.digests.mu.Lock()
	defer e.digests.mu.Unlock()
	box := e.digests.users[user]
	if box == nil {
		box = &mailbox{}
		e.digests.users[user] = box
		e.scheduleDigest(user, item)
	}
	if box.waiting = append(box.waiting, item); len(box.waiting) > digestMax {
		e.metrics.count(kindEmail, outcomeSuppressed)
		e.finishItem(box.waiting[0], reasonFailed, errorDigestFull)
		box.waiting = box.waiting[1:]
	}
}

func (e *engine) scheduleDigest(user directory.UserRef, first digestItem) {
	e.queueDigest(max(time.Until(first.due), min(e.cfg.EmailDelay, replayGrace)), &digest{user: user, class: first.class})
}

func (e *engine) queueDigest(delay time.Duration, d *digest) {
	e.tasks.After(delay, func() { e.digests.queue.push(d.user.Place, d.class, d) })
}

// sendDigest checks a digest's messages and sends those that the user still needs.
func (e *engine) sendDigest(ctx context.Context, b *batch[*digest]) {
	d := b.items[0]
	if len(d.items) == 0 {
		e.digests.mu.Lock()
		box := e.digests.users[d.user]
		d.items, box.waiting = box.waiting, nil
		e.digests.mu.Unlock()
	}
	var m mail.Message
	var active bool
	err := e.step(ctx, b.place, b.class, func(ctx context.Context, ws directory.Workspace) (err error) {
		if active, err = e.needsRecheck(ctx, d); err == nil && !active {
			m, err = e.composeDigest(ctx, ws, d)
		}
		return err
	})
	defer b.finish(1, err == nil && (active || len(d.items) == 0))
	switch {
	case errors.Is(err, errGone): // the recorder discards the results
		e.finishDigest(d, reasonFailed, "")
	case err != nil && len(d.items) > 0 && e.tooOld(&d.items[len(d.items)-1].job.post):
		e.metrics.count(kindEmail, outcomeDropped)
		e.finishDigest(d, reasonTooOld, "")
	case err != nil && len(d.items) > 0:
		e.queueDigest(postponeDelay, d)
	case active:
		d.rechecked = true
		e.queueDigest(e.recheckDelay(), d)
	case len(d.items) == 0:
		e.finishDigest(d, "", "")
	default:
		if failure := push.Classify(e.deps.Providers.Mail.Send(ctx, m)); failure == nil || ctx.Err() == nil {
			e.suspendIfGone(ctx, d.user, m.ToAddress, failure)
			e.afterEmail(d, failure)
		}
	}
}

// needsRecheck reports whether a digest must wait because its user's presence may be stale.
func (e *engine) needsRecheck(ctx context.Context, d *digest) (bool, error) {
	if d.rechecked || e.recheckDelay() == 0 {
		return false, nil
	}
	statuses, err := e.deps.Presence.Read(ctx, d.user.Place, []topology.UserID{d.user.User})
	return statuses[d.user.User] == presence.Online, err
}

// composeDigest finishes the items that must not be sent, and returns the email for the others.
func (e *engine) composeDigest(ctx context.Context, ws directory.Workspace, d *digest) (mail.Message, error) {
	slices.SortFunc(d.items, func(a, b digestItem) int {
		return cmp.Or(cmp.Compare(a.job.TS, b.job.TS), cmp.Compare(a.job.ID, b.job.ID))
	})
	u, letter := d.user.User, letter{workspace: ws}
	for len(letter.messages) < len(d.items) {
		i := len(letter.messages)
		item := d.items[i]
		c, err := e.check(ctx, ws, &item.job.post, []topology.UserID{u})
		if err != nil {
			return mail.Message{}, err
		}
		why := c.reasonAgainst(&d.items[i].notice, kindEmail)
		if why == "" && !c.recipients[u].wantsEmail() {
			why = reasonNoDevices
		}
		switch {
		case item.job.state.dropped.Load(), item.isDuplicate(kindEmail, why == ""): // another worker or job takes over
			e.backlog.remove(item.ticket)
			e.release(item.job)
		case why != "":
			e.metrics.count(kindEmail, outcomeOf(why))
			e.finishItem(item, why, "")
		default:
			letter.user, letter.address, letter.lang = c.users[u], c.recipients[u].address, c.languages[u]
			letter.messages = append(letter.messages, letterMessage{content: c.contentFor(u), id: item.job.ID, time: item.job.time()})
			continue
		}
		d.items = slices.Delete(d.items, i, i+1)
	}
	if len(d.items) == 0 {
		return mail.Message{}, nil
	}
	return e.render(ctx, letter)
}

func (e *engine) afterEmail(d *digest, failure *push.Error) {
	d.attempts++
	o, retryIn := e.judge(d.items[0].ticket, d.attempts, failure)
	e.metrics.count(kindEmail, o)
	switch o {
	case outcomeSent:
		e.finishDigest(d, reasonSent, "")
	case outcomeRetried:
		for _, item := range d.items {
			e.record(item.notice, result{Target: kindEmail, Kind: kindEmail, Reason: reasonPending, Error: failure.Reason}, nil)
		}
		e.queueDigest(retryIn, d)
	default:
		e.finishDigest(d, reasonFailed, failure.Reason)
	}
}

// finishDigest records the result for a digest's messages and schedules the user's next digest.
func (e *engine) finishDigest(d *digest, why reason, errorText string) {
	for _, item := range d.items {
		e.finishItem(item, why, errorText)
	}
	e.digests.mu.Lock()
	defer e.digests.mu.Unlock()
	if waiting := e.digests.users[d.user].waiting; len(waiting) > 0 {
		e.scheduleDigest(d.user, waiting[0])
	} else {
		delete(e.digests.users, d.user)
	}
}

func (e *engine) finishItem(item digestItem, why reason, errorText string) {
	e.record(item.notice, result{Target: kindEmail, Kind: kindEmail, Reason: why, Error: errorText}, func() {
		e.backlog.remove(item.ticket)
		e.release(item.job)
	})
}
