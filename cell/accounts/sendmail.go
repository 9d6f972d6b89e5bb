package accounts

import (
	"context"

	"parley/cell/notify/mail"
	"parley/internal/topology"
)

// sendMail queues an email with the priority of a password reset.
func (s *Service) sendMail(_ context.Context, p topology.Place, m mail.Message) {
	if s.mailer != nil && !s.enqueue(s.resetMail, outgoingMail{message: m}) {
		s.log.Warn("dropped an email because the queue is full", "workspace", p.Workspace)
	}
}
