package accounts

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/cell/notify/mail"
	"parley/cell/notify/push"
	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// The queues are in memory, because the messages contain secrets that are never stored. After a
	// restart, the admin resends the invitation or the user asks again.
	mailQueueSize = 2000
	// mailTimeout limits the time from queueing a message to sending it.
	mailTimeout = 30 * time.Minute
	// mailAttempts limits the attempts per message, and mailBackoff is the delay before the first retry.
	mailAttempts, mailBackoff = 4, time.Second
	mailAttemptTimeout        = 30 * time.Second
)

type outgoingMail struct {
	message  mail.Message
	deadline time.Time
	// place and secret identify the invitation that records the outcome. They are empty for a reset.
	place  topology.Place
	secret string
}

const expiryLayout = "2 January 2006 at 15:04 UTC"

// sendInvitation queues an invitation's email, and reports whether there was room.
func (s *Service) sendInvitation(p topology.Place, ws chat.SessionWorkspace, inviter string, v issued, url string) bool {
	headline := fmt.Sprintf("You are invited to %s on Parley", cmp.Or(ws.Name, ws.Slug))
	if inviter != "" {
		headline = fmt.Sprintf("%s invited you to %s on Parley", inviter, cmp.Or(ws.Name, ws.Slug))
	}
	return s.enqueue(s.invitationMail, outgoingMail{place: p, secret: v.secret, message: mail.Message{
		ToAddress: v.Email, Subject: headline,
		Text: fmt.Sprintf("%s.\n\nOpen this link to join:\n\n%s\n\nThe link works once and expires on %s. If you did not expect this invitation, you can ignore it.\n",
			headline, url, time.UnixMicro(v.Expires).UTC().Format(expiryLayout)),
	}})
}

func (s *Service) sendReset(ws chat.SessionWorkspace, a directory.Account, email, token string, until time.Time) {
	workspace := cmp.Or(ws.Name, ws.Slug)
	s.enqueue(s.resetMail, outgoingMail{message: mail.Message{
		ToName: a.DisplayName, ToAddress: email, Subject: "Reset your password for " + workspace + " on Parley",
		Text: fmt.Sprintf("Open this link to set a new password for your account %s in %s:\n\n%s\n\n"+
			"The link works once and expires on %s. If you did not ask for it, you can ignore this email; your password has not changed.\n",
			a.Name, workspace, s.url(chat.ResetFragment, token), until.UTC().Format(expiryLayout)),
	}})
}

func (s *Service) enqueue(queue chan<- outgoingMail, m outgoingMail) bool {
	m.message.ID, m.deadline = rand.Text(), time.Now().Add(mailTimeout)
	select {
	case queue <- m:
		return true
	default:
		s.metrics.mail.WithLabelValues(chat.MailFailed).Inc()
		return false
	}
}

// Run sends queued email until ctx is done.
func (s *Service) Run(ctx context.Context, ready func()) error {
	var wg sync.WaitGroup
	for _, queue := range []chan outgoingMail{s.invitationMail, s.resetMail} {
		wg.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case m := <-queue:
					s.deliver(ctx, m)
				}
			}
		})
	}
	ready()
	wg.Wait()
	return nil
}

func (s *Service) deliver(ctx context.Context, m outgoingMail) {
	sendCtx, cancel := context.WithDeadline(ctx, m.deadline)
	defer cancel()
	outcome := chat.MailSent
	temporary := func(err error) bool { return push.Classify(err).Class == push.Retry }
	if err := retry(sendCtx, temporary, func(ctx context.Context) error { return s.mailer.Send(ctx, m.message) }); err != nil {
		outcome = chat.MailFailed
		s.log.Warn("failed to send an invitation or password reset email", "err", err)
	}
	defer s.metrics.mail.WithLabelValues(outcome).Inc()
	if m.secret == "" {
		return
	}
	unavailable := func(err error) bool { return problem.Is(err, problem.Unavailable) }
	err := retry(ctx, unavailable, func(ctx context.Context) error {
		return s.update(ctx, m.place, func(t *directory.AccountTx) error {
			v, err := t.InvitationBySecret(ctx, m.secret)
			if v.Mail = outcome; err != nil {
				return err
			}
			return t.UpdateInvitation(ctx, v)
		})
	})
	if err != nil { // the invitation was resent, or the workspace has moved
		s.log.Debug("failed to record the outcome of an invitation email", "workspace", m.place.Workspace, "err", err)
	}
}

// retry calls do until it succeeds, its error is not temporary or the attempts are used up.
func retry(ctx context.Context, temporary func(error) bool, do func(context.Context) error) error {
	delays := backoff.Policy{First: mailBackoff, Factor: 3}
	for attempt := 1; ; attempt++ {
		attemptCtx, cancel := context.WithTimeout(ctx, mailAttemptTimeout)
		err := do(attemptCtx)
		cancel()
		if err == nil || attempt == mailAttempts || !temporary(err) || sleep.For(ctx, delays.Delay(attempt-1)) != nil {
			return err
		}
	}
}
