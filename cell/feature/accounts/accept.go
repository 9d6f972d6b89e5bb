package accounts

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"
	"unicode"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// PreviewInvitation describes an invitation to its holder without using it.
func (s *Service) PreviewInvitation(ctx context.Context, p topology.Place, token string) (out chat.InvitationPreview, err error) {
	var inviter topology.UserID
	err = s.dir.ReadAccounts(ctx, p, func(ctx context.Context, r *directory.Reader) error {
		v, a, state, err := s.findInvitation(ctx, r, token)
		if out = (chat.InvitationPreview{State: state}); state == chat.InvitationPending {
			out.Email, out.Role, out.Name, out.DisplayName, inviter = v.Email, v.Role, a.Name, a.DisplayName, v.Issuer.User
		}
		return err
	})
	if err != nil {
		return out, err
	}
	out.InvitedBy = s.displayName(ctx, p, inviter)
	out.Workspace, err = s.workspace(ctx, p)
	return out, err
}

// findInvitation returns the invitation for a token, the account that it would claim, if any, and its
// state. The account is looked up again, because it may have changed since the invitation was created.
func (s *Service) findInvitation(ctx context.Context, r *directory.Reader, token string) (v directory.Invitation, a directory.Account, state string, err error) {
	v, err = r.InvitationBySecret(ctx, secretOf(token))
	if problem.Is(err, problem.NotFound) {
		err = problem.New(problem.NotFound, "this invitation link is incomplete or was replaced by a newer one; use the whole link from the latest invitation")
	}
	if err == nil && v.Email != "" {
		a, _, err = findByAddress(ctx, r, v.Email)
	}
	if err != nil {
		return v, a, "", err
	}
	if a.ID != "" {
		v.Revoked = v.Revoked || v.Role == chat.RoleGuest && !a.Guest
		v.Role = a.Role()
	}
	state, err = s.stateOf(ctx, r, v)
	switch {
	case state != chat.InvitationPending:
	case a.Inactive, v.Person != "" && v.Person != a.ID:
		state = chat.InvitationRevoked
	case isClaimed(a):
		state = chat.InvitationUsed
	}
	return v, a, state, err
}

// checkPending returns the error for an invitation in any other state.
func checkPending(state string) error {
	switch state {
	case chat.InvitationUsed:
		return problem.New(problem.Conflict, "this invitation was already used; sign in if it was yours, or ask a workspace admin for a new one")
	case chat.InvitationExpired:
		return problem.New(problem.Conflict, "this invitation has expired; ask a workspace admin for a new one")
	case chat.InvitationRevoked:
		return problem.New(problem.Conflict, "this invitation was revoked; ask a workspace admin for a new one")
	}
	return nil
}

// acceptance is a valid request to join. The account has no ID unless it exists.
type acceptance struct {
	invitation directory.Invitation
	account    directory.Account
}

// Accept creates or claims an account with an invitation and a password, and starts a sign-in.
func (s *Service) Accept(ctx context.Context, c Caller, in chat.AcceptInvitation) (out chat.AuthResult, err error) {
	defer func() { s.metrics.countAttempt(stepInvitation, err) }()
	ws, err := s.workspace(ctx, c.Place)
	if err != nil {
		return out, err
	}
	hash, err := s.hashNewPassword(ctx, c.Place, in.Password, func(ctx context.Context, r *directory.Reader) ([]string, error) {
		x, err := s.checkAcceptance(ctx, r, in)
		return knownNames(ws, x.account), err
	})
	if err != nil {
		return out, err
	}
	var x acceptance
	err = s.update(ctx, c.Place, func(t *directory.AccountTx) (err error) {
		if x, err = s.checkAcceptance(ctx, &t.Reader, in); err != nil {
			return err
		}
		if err := s.checkEmailFree(ctx, t, c, x); err != nil {
			return err
		}
		if x.account.ID != "" {
			if err := audit(ctx, t, x.account.ID, "user.claim", x.account.ID, x.invitation.Email); err != nil {
				return err
			}
		}
		if err := join(ctx, t, &x, in.Name == ""); err != nil {
			return err
		}
		if err := s.setPassword(ctx, t, &x.account, hash, ""); err != nil {
			return err
		}
		out, err = s.afterPassword(ctx, t, ws, x.account, "invitation")
		return err
	})
	if err != nil {
		return out, err
	}
	s.ensureChannel(ctx, c.Place)
	s.applyJoins(ctx, c.Place, x.invitation.Channels)
	if x.invitation.Email == "" {
		s.offerConfirmation(ctx, c.Place, x.account.ID, x.account.Email)
	}
	return out, nil
}

func (s *Service) checkAcceptance(ctx context.Context, r *directory.Reader, in chat.AcceptInvitation) (acceptance, error) {
	v, a, state, err := s.findInvitation(ctx, r, in.Token)
	if err = cmp.Or(err, checkPending(state)); err != nil {
		return acceptance{}, err
	}
	email, err := parseEmail(cmp.Or(in.Email, v.Email))
	switch {
	case err != nil:
		return acceptance{}, err
	case v.Email != "" && email != v.Email:
		return acceptance{}, problem.Field("email", "must be %s, the address that was invited", v.Email)
	case a.ID == "":
		if a, err = newAccount(email, in.Name, in.DisplayName, v.Role); err != nil {
			return acceptance{}, err
		}
	}
	if v.Email == "" {
		a.UnverifiedEmail = email
	}
	_, err = checkPasswordAllowed(ctx, r, a.User)
	return acceptance{v, a}, err
}

// checkEmailFree keeps the holder of an open link from taking the address of an account or of another
// invitation. The error reveals that it is in use, so it counts as a failed attempt.
func (s *Service) checkEmailFree(ctx context.Context, t *directory.AccountTx, c Caller, x acceptance) error {
	if x.invitation.Email != "" {
		return nil
	}
	holders, err := t.AccountsByEmail(ctx, x.account.Email)
	if err != nil {
		return err
	}
	taken := &problem.Error{
		Kind: problem.Conflict, Field: "email",
		Msg: "an account with this email address already exists; sign in, or ask a workspace admin for an invitation to that address",
	}
	invited, err := s.isInvited(ctx, &t.Reader, x.account.Email)
	if err != nil {
		return err
	}
	if invited {
		taken.Msg = "this email address has its own invitation; use that link, or ask a workspace admin to resend it"
	}
	limits := limits{"failed attempts", []limit{addressLimit(c.Address)}}
	if err := limits.check(ctx, &t.Reader, s.now()); err != nil || len(holders) == 0 && !invited {
		return err
	}
	return limits.judge(ctx, t, s.now(), func() bool { return false }, taken)
}

// isInvited reports whether an address has a pending invitation.
func (s *Service) isInvited(ctx context.Context, r *directory.Reader, email string) (bool, error) {
	v, err := r.InvitationByEmail(ctx, email)
	if problem.Is(err, problem.NotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	state, err := s.stateOf(ctx, r, v)
	return state == chat.InvitationPending, err
}

// newAccount returns an account that is not stored yet. An empty name is derived from the address.
func newAccount(email, name, displayName string, role chat.Role) (directory.Account, error) {
	name = cmp.Or(strings.TrimPrefix(strings.TrimSpace(name), "@"), nameFrom(email[:strings.IndexByte(email, '@')]))
	displayName = cmp.Or(strings.TrimSpace(displayName), name)
	if err := (chat.NewUser{Name: name, DisplayName: displayName}).Check(); err != nil {
		return directory.Account{}, err
	}
	if strings.ContainsFunc(name, func(r rune) bool { return r == '@' || !unicode.IsGraphic(r) }) || markup.IsEveryone(markup.Fold(name)) {
		return directory.Account{}, problem.Field("name", "must not contain @ or invisible characters, or be a word such as \"here\" that mentions everyone")
	}
	return directory.Account{User: directory.User{Name: name, DisplayName: displayName}.WithRole(role), Email: email}, nil
}

// nameFrom returns a valid user name that resembles s.
func nameFrom(s string) string {
	s, _, _ = strings.Cut(s, "+")
	s = strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Letter, unicode.Digit, unicode.Mark) || strings.ContainsRune("._-", r) {
			return r
		}
		return -1
	}, markup.Fold(s))
	name := strings.Trim(chat.CleanName(s), "._-")
	if name == "" || markup.IsEveryone(name) {
		return "user"
	}
	return name
}

// join creates the account unless it exists, and uses the invitation if there is one. If rename is set,
// a name that is taken gets a numeric suffix.
func join(ctx context.Context, t *directory.AccountTx, x *acceptance, rename bool) (err error) {
	a, v := &x.account, x.invitation
	if a.ID == "" {
		name := a.Name
		a.User, err = t.CreateUser(ctx, a.User, a.Email, rename)
		if problem.Is(err, problem.Conflict) {
			return &problem.Error{Kind: problem.Conflict, Field: "name", Msg: "the name " + strconv.Quote(name) + " is taken; choose another name"}
		}
	}
	if err != nil || v.ID == "" {
		return err
	}
	if v.Email != "" { // the invitation was sent to it
		if err := t.ConfirmAddress(ctx, a.ID, v.Email); err != nil {
			return err
		}
	}
	if err := joinInvited(ctx, t, a.User, v); err != nil {
		return err
	}
	v.Uses++
	if err := t.UpdateInvitation(ctx, v); err != nil {
		return err
	}
	return auditInvitation(ctx, t, a.ID, "invitation.accept", v)
}

// joinInvited adds a user to an invitation's channels. Like a direct addition, that is audited for a private
// channel that the inviter is not in.
func joinInvited(ctx context.Context, t *directory.AccountTx, u directory.User, v directory.Invitation) error {
	for _, ch := range v.Channels {
		outside, err := t.IsPrivateToOthers(ctx, ch, v.Issuer.User)
		if err == nil && outside {
			err = t.Audit(ctx, directory.AuditEntry{Actor: v.Issuer.User, Action: "channel.add_members", Target: string(ch), Detail: u.Name})
		}
		if err != nil {
			return err
		}
	}
	return t.Join(ctx, u.ID, v.Channels, v.Issuer.User)
}

// applyJoins appends a new user's joins to the channels' logs. It ignores errors, because the roster's
// next sweep applies what remains.
func (s *Service) applyJoins(ctx context.Context, p topology.Place, channels []topology.ChannelID) {
	if s.roster == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, applyJoinsTimeout)
	defer cancel()
	s.roster.LogDefaultJoins(ctx, p)
	_ = s.roster.ApplyOutboxes(ctx, p, channels)
}

// applyJoinsTimeout keeps a slow channel server from delaying the response until the edge gives up.
const applyJoinsTimeout = 2 * time.Second
