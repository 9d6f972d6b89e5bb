package accounts

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"parley/cell/directory"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// issued is a stored invitation with its secret.
type issued struct {
	directory.Invitation

	secret string
}

// Invite creates an invitation for each address in the request, or one link if there is none.
func (s *Service) Invite(ctx context.Context, c Caller, in chat.InvitationRequest) (out chat.CreatedInvitations, err error) {
	template, err := s.newInvitation(ctx, c, in)
	if err != nil {
		return out, err
	}
	emails, err := parseEmails(in.Emails)
	switch {
	case err != nil:
		return out, err
	case len(emails) == 0 && in.Emails != "":
		return out, problem.Field("emails", "contains no address; omit it to create a link")
	case len(emails) > 0 && in.Reusable:
		return out, problem.Field("reusable", "cannot be combined with emails; each address gets its own single-use link")
	case len(emails) == 0:
		emails = []string{""}
	}
	var created []issued
	err = s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		created, out.Skipped = nil, nil
		for _, email := range emails {
			v := issued{template, rand.Text()}
			v.ID, v.Email = ids.New(ids.Invitation), email
			skip, err := s.putInvitation(ctx, t, c, &v, "invitation.create")
			switch {
			case err != nil:
				return err
			case skip != "":
				out.Skipped = append(out.Skipped, chat.SkippedEmail{Email: email, Reason: skip})
			default:
				created = append(created, v)
			}
		}
		if c.Member && len(created) > invitationsPerMember { // take would admit a batch of any size
			return problem.Field("emails", "a member can invite at most %d addresses at a time; ask an admin", invitationsPerMember)
		}
		return invitationLimitsOf(c).take(ctx, t, len(created), s.now())
	})
	if err != nil {
		return out, err
	}
	out.Invitations = s.publish(ctx, c, created)
	return out, nil
}

// newInvitation validates a request, and returns an invitation without an ID and an address.
func (s *Service) newInvitation(ctx context.Context, c Caller, in chat.InvitationRequest) (directory.Invitation, error) {
	v := directory.Invitation{Role: cmp.Or(in.Role, chat.RoleMember), Reusable: in.Reusable, Issuer: s.issuer(c)}
	const maxTTL = int64(chat.InvitationLifeMax / time.Second)
	switch {
	case !v.Role.Valid():
		return v, problem.Field("role", "must be owner, admin, member or guest")
	case isAdminRole(v.Role) && !c.Owner:
		return v, errNeedsOwner()
	case c.Member && (v.Role != chat.RoleMember || in.Reusable || len(in.ChannelIDs) > 0): // a link would outlive the member's access to a channel
		return v, problem.New(problem.Denied, "only an admin can choose a role or channels, or create a reusable link; omit them")
	case isAdminRole(v.Role) && in.Reusable:
		return v, problem.Field("reusable", "is only for members and guests; invite each admin or owner separately")
	case v.Role == chat.RoleGuest && len(in.ChannelIDs) == 0:
		return v, problem.Field("channel_ids", "must name at least one channel for a guest")
	case in.TTLSeconds < 0 || in.TTLSeconds > maxTTL:
		return v, problem.Field("ttl_s", "must be 1 to %d (30 days)", maxTTL)
	}
	v.Expires = v.Issuer.Created + cmp.Or(time.Duration(in.TTLSeconds)*time.Second, chat.InvitationLife).Microseconds()
	v.Channels = slices.Compact(slices.Sorted(slices.Values(in.ChannelIDs)))
	for _, id := range v.Channels {
		switch ch, err := s.dir.Channel(ctx, c.Place, id); {
		case problem.Is(err, problem.NotFound), err == nil && (ch.IsDirect() || ch.Importing):
			return v, problem.Field("channel_ids", "%.40q is not a channel of this workspace", id)
		case err != nil:
			return v, err
		case ch.Archived:
			return v, problem.Field("channel_ids", "#%s is archived; unarchive it or remove it from the invitation", ch.Name)
		}
	}
	return v, nil
}

func errNeedsOwner() error {
	return problem.New(problem.Denied, "only an owner can manage invitations for admins and owners")
}

// putInvitation stores and audits an invitation, or returns the reason to skip its address. If an
// account that has no credentials yet has the address, the invitation claims that account.
func (s *Service) putInvitation(ctx context.Context, t *directory.AccountTx, c Caller, v *issued, action string) (skip string, err error) {
	if c.Member {
		if skip, err := s.checkMemberInvitation(ctx, &t.Reader, v.Invitation); skip != "" || err != nil {
			return skip, err
		}
	}
	if v.Mail = ""; v.Email != "" {
		a, _, err := findByAddress(ctx, &t.Reader, v.Email)
		switch {
		case err != nil:
			return "", err
		case a.Inactive:
			return chat.SkipDeactivated, nil
		case isClaimed(a):
			return chat.SkipMember, nil
		case a.Admin && !v.Issuer.Owner:
			return chat.SkipNeedsOwner, nil
		case a.ID != "" && v.Role == chat.RoleGuest && !a.Guest:
			return chat.SkipNotGuest, nil
		case a.ID != "":
			v.Person, v.Role = a.ID, a.Role()
		}
		if s.mailer != nil {
			v.Mail = chat.MailQueued
		}
	}
	if err := t.PutInvitation(ctx, v.secret, v.Invitation); err != nil {
		return "", err
	}
	return "", auditInvitation(ctx, t, v.Issuer.User, action, v.Invitation)
}

// isClaimed reports whether a user can already sign in without an operator's help.
func isClaimed(a directory.Account) bool { return a.Password != "" || a.HasSSO || a.HasLDAP }

func auditInvitation(ctx context.Context, t *directory.AccountTx, actor topology.UserID, action string, v directory.Invitation) error {
	recipient := cmp.Or(v.Email, "single-use link")
	if v.Reusable {
		recipient = "reusable link"
	}
	return t.Audit(ctx, directory.AuditEntry{Actor: actor, Action: action, Target: v.ID, Detail: recipient + " as " + string(v.Role)})
}

// publish queues the email of stored invitations, and returns them with their links. It cannot fail,
// because the links could not be shown again.
func (s *Service) publish(ctx context.Context, c Caller, created []issued) []chat.Invitation {
	ws, _ := s.workspace(ctx, c.Place) // the request has just loaded it into the cache
	inviter := s.displayName(ctx, c.Place, c.User)
	out := make([]chat.Invitation, len(created))
	for i, v := range created {
		out[i] = s.describeInvitation(v.Invitation, chat.InvitationPending)
		out[i].Token = cellapi.Link(c.Place.Workspace, v.secret)
		out[i].URL = s.url(chat.InvitationFragment, out[i].Token)
	}
	s.sendInvitations(ctx, c, ws, inviter, created, out)
	for i := range out {
		if c.Member && out[i].Email != "" { // the link confirms the address, so only its recipient may have it
			out[i].Token, out[i].URL = "", ""
		}
	}
	return out
}

// displayName returns a user's name for messages, or "" if it is not available.
func (s *Service) displayName(ctx context.Context, p topology.Place, id topology.UserID) string {
	if id == "" {
		return ""
	}
	u, _ := s.dir.User(ctx, p, id) // the name is optional
	return cmp.Or(u.DisplayName, u.Name)
}

func (s *Service) describeInvitation(v directory.Invitation, state string) chat.Invitation {
	if v.Mail == chat.MailQueued && s.now().Sub(time.UnixMicro(v.Issuer.Created)) > mailTimeout {
		v.Mail = chat.MailFailed // the message has expired in the queue
	}
	return chat.Invitation{
		ID: v.ID, State: state, Email: v.Email, Role: v.Role, ChannelIDs: v.Channels, Reusable: v.Reusable, Uses: v.Uses, UserID: v.Person, Mail: v.Mail,
		CreatedBy: v.Issuer.User, CreatedTS: chat.Timestamp(v.Issuer.Created), ExpiresTS: chat.Timestamp(v.Expires),
	}
}

func (s *Service) stateOf(ctx context.Context, r *directory.Reader, v directory.Invitation) (string, error) {
	switch {
	case v.Uses > 0 && !v.Reusable:
		return chat.InvitationUsed, nil
	case v.Revoked:
		return chat.InvitationRevoked, nil
	case v.Expires <= s.now().UnixMicro():
		return chat.InvitationExpired, nil
	}
	if ok, err := issuerMayGrant(ctx, r, v.Issuer, v.Role); !ok {
		return chat.InvitationRevoked, err
	}
	return chat.InvitationPending, nil
}

// Invitations returns a page of the pending invitations, or of all, newest first. A page can be short
// although more follow.
func (s *Service) Invitations(ctx context.Context, p topology.Place, all bool, after string, limit int) (chat.InvitationPage, error) {
	return s.InvitationsFor(ctx, Caller{Place: p}, all, after, limit)
}

// InvitationsFor is like Invitations, but a member gets only their own.
func (s *Service) InvitationsFor(ctx context.Context, c Caller, all bool, after string, limit int) (out chat.InvitationPage, err error) {
	var issuer topology.UserID
	if c.Member {
		issuer = c.User
	}
	var pendingAt time.Time
	if !all {
		pendingAt = s.now()
	}
	err = s.dir.ReadAccounts(ctx, c.Place, func(ctx context.Context, r *directory.Reader) error {
		out = chat.InvitationPage{Invitations: []chat.Invitation{}}
		rows, err := r.InvitationsBy(ctx, issuer, after, pendingAt, limit+1)
		if err != nil {
			return err
		}
		if len(rows) > limit {
			rows, out.Next = rows[:limit], rows[limit-1].ID
		}
		for _, v := range rows {
			state, err := s.stateOf(ctx, r, v)
			if err != nil {
				return err
			}
			if all || state == chat.InvitationPending {
				out.Invitations = append(out.Invitations, s.describeInvitation(v, state))
			}
		}
		return nil
	})
	return out, err
}

// Resend gives a pending or expired invitation a new link and expiry, and sends its email again.
func (s *Service) Resend(ctx context.Context, c Caller, id string) (chat.Invitation, error) {
	v := issued{secret: rand.Text()}
	err := s.update(ctx, c.Place, func(t *directory.AccountTx) (err error) {
		if v.Invitation, err = managedInvitation(ctx, t, c, id); err != nil {
			return err
		}
		if v.Revoked {
			return problem.New(problem.Conflict, "this invitation was revoked or replaced; create a new one")
		}
		ttl := v.Expires - v.Issuer.Created
		v.Issuer = s.issuer(c)
		v.Expires = v.Issuer.Created + ttl
		skip, err := s.putInvitation(ctx, t, c, &v, "invitation.resend")
		if err != nil {
			return err
		}
		if skip != "" {
			return problem.New(problem.Conflict, "cannot resend the invitation for %s (%s); revoke it", v.Email, strings.ReplaceAll(skip, "_", " "))
		}
		return invitationLimitsOf(c).take(ctx, t, 1, s.now())
	})
	if err != nil {
		return chat.Invitation{}, err
	}
	return s.publish(ctx, c, []issued{v})[0], nil
}

// Revoke makes an invitation's link stop working. Repeating it has no effect.
func (s *Service) Revoke(ctx context.Context, c Caller, id string) error {
	return s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		v, err := managedInvitation(ctx, t, c, id)
		if err != nil || v.Revoked {
			return err
		}
		v.Revoked = true
		if err := t.UpdateInvitation(ctx, v); err != nil {
			return err
		}
		return auditInvitation(ctx, t, c.User, "invitation.revoke", v)
	})
}

// managedInvitation returns an invitation that c may resend or revoke.
func managedInvitation(ctx context.Context, t *directory.AccountTx, c Caller, id string) (directory.Invitation, error) {
	v, err := t.Invitation(ctx, id)
	switch {
	case err != nil:
		return v, err
	case c.Member && v.Issuer.User != c.User:
		return v, problem.New(problem.NotFound, "no such invitation")
	case isAdminRole(v.Role) && !c.Owner:
		return v, errNeedsOwner()
	case v.Uses > 0 && !v.Reusable:
		return v, problem.New(problem.Conflict, "this invitation was already used; to remove the user, deactivate the account")
	}
	return v, nil
}
