package accounts

import (
	"cmp"
	"context"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/inbox"
	"parley/cell/feature/notify/mail"
	"parley/internal/locale"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// mailTimeout limits the time from queueing a message to sending it.
const mailTimeout = mail.RetryPeriod

func (s *Service) languageOf(ctx context.Context, p topology.Place, u topology.UserID) locale.Language {
	return inbox.Languages(ctx, s.readState, p, u)[u]
}

func formatTime(lang locale.Language, t time.Time) string {
	return t.UTC().Format(lang.Text("2 January 2006 at 15:04 UTC"))
}

// sendMail queues a message with the priority of a password reset. Call it outside a transaction. It
// logs a failure, and does nothing without a mailer.
func (s *Service) sendMail(ctx context.Context, p topology.Place, m mail.Message) {
	s.enqueue(ctx, directory.MailQueue{Place: p, Urgent: true}, outgoingMail{Message: m})
}

// sendInvitations queues the email of stored invitations. out describes them in the same order, and
// receives a failure. The recipients have no language yet, so the email is in that of the inviter c.
func (s *Service) sendInvitations(
	ctx context.Context, c Caller, ws chat.SessionWorkspace, inviter string, created []issued, out []chat.Invitation,
) {
	lang := locale.English
	if c.User != "" {
		lang = s.languageOf(ctx, c.Place, c.User)
	}
	headline := lang.Sprintf("You are invited to %s on Parley", cmp.Or(ws.Name, ws.Slug))
	if inviter != "" {
		headline = lang.Sprintf("%s invited you to %s on Parley", inviter, cmp.Or(ws.Name, ws.Slug))
	}
	var messages []outgoingMail
	var results []*chat.Invitation
	for i, v := range created {
		if v.Mail == "" {
			continue
		}
		expires := time.UnixMicro(v.Expires)
		results = append(results, &out[i])
		messages = append(messages, outgoingMail{Invitation: v.secret, expires: expires, Message: mail.Message{
			ToAddress: v.Email, Subject: headline,
			Text: lang.Sprintf("%s.\n\nOpen this link to join:\n\n%s\n\n"+
				"The link works once and expires on %s. If you did not expect this invitation, you can ignore it.\n",
				headline, out[i].URL, formatTime(lang, expires)),
		}})
	}
	accepted := s.enqueue(ctx, directory.MailQueue{Place: c.Place}, messages...)
	for _, v := range results[accepted:] {
		v.Mail = chat.MailFailed
	}
}

func (s *Service) sendReset(ctx context.Context, p topology.Place, ws chat.SessionWorkspace, a directory.Account, email, token string, until time.Time) {
	lookup, cancel := context.WithTimeout(ctx, resetRequestDuration/2) // a slow store must not reveal that the account exists (A2)
	defer cancel()
	workspace, lang := cmp.Or(ws.Name, ws.Slug), s.languageOf(lookup, p, a.ID)
	s.enqueue(ctx, directory.MailQueue{Place: p, Urgent: true}, outgoingMail{expires: until, Message: mail.Message{
		ToName: a.DisplayName, ToAddress: email, Subject: lang.Sprintf("Reset your password for %s on Parley", workspace),
		Text: lang.Sprintf("Open this link to set a new password for your account %s in %s:\n\n%s\n\n"+
			"The link works once and expires on %s. If you did not ask for it, you can ignore this email; your password has not changed.\n",
			a.Name, workspace, s.url(chat.ResetFragment, token), formatTime(lang, until)),
	}})
}
