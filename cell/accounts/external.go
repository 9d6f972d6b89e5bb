package accounts

import (
	"cmp"
	"context"
	"strings"
	"unicode"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// External is a user whom an identity provider has authenticated.
type External struct {
	Email       string // an address that the provider has verified
	Name        string // suggested user name; optional
	DisplayName string // optional
	Invitation  string // token or URL of the invitation that the user followed; optional
	MayJoin     bool   // the user needs no invitation
}

// Admit returns the user who has an external user's address. If there is none, it creates one from the
// given invitation, from a pending invitation for the address, or as a member if MayJoin is set. It is
// safe to repeat.
func (s *Service) Admit(ctx context.Context, p topology.Place, e External) (topology.UserID, error) {
	email, err := parseEmail(e.Email)
	// The parser repairs pasted text, which could turn the verified address into another user's.
	if err != nil || email != strings.Map(lowerASCII, e.Email) {
		return "", problem.New(problem.Denied, "the identity provider reported an invalid email address; ask its administrator to correct it")
	}
	e.Email = email
	var x acceptance
	err = s.update(ctx, p, func(t *directory.AccountTx) (err error) {
		if x, err = s.checkExternal(ctx, &t.AccountReader, e); err != nil {
			return err
		}
		if err := join(ctx, t, &x, true); err != nil {
			return err
		}
		return s.confirmEmail(ctx, t, x.account, email)
	})
	if err != nil {
		return "", err
	}
	s.applyJoins(ctx, p, x.invitation.Channels)
	return x.account.ID, nil
}

func lowerASCII(r rune) rune {
	if r > unicode.MaxASCII {
		return r
	}
	return unicode.ToLower(r)
}

func (s *Service) checkExternal(ctx context.Context, r *directory.AccountReader, e External) (x acceptance, err error) {
	if x.account, err = findByLogin(ctx, r, e.Email); err != nil {
		return x, err
	}
	if x.account.Inactive {
		return x, errDeactivated()
	}
	v, refusal, err := s.externalInvitation(ctx, r, e)
	if err != nil {
		return x, err
	}
	if x.account.ID != "" {
		if refusal == nil && v.Email != "" { // an open link is not used up by an existing user
			x.invitation = v
		}
		return x, nil
	}
	switch {
	case refusal == nil:
		x.invitation = v
	case !e.MayJoin || v.Role == chat.RoleGuest && e.Invitation != "": // a guest's failed invitation must not yield more access
		return x, refusal
	}
	displayName := []rune(strings.TrimSpace(strings.ReplaceAll(e.DisplayName, "\x00", "")))
	name, _, _ := strings.Cut(cmp.Or(e.Name, e.Email), "@")
	x.account, err = newAccount(e.Email, nameFrom(name), string(displayName[:min(len(displayName), chat.NameRunesMax)]), cmp.Or(x.invitation.Role, chat.RoleMember))
	return x, err
}

// externalInvitation returns the invitation that applies to an external user, and the reason why it
// cannot be used, if there is one.
func (s *Service) externalInvitation(ctx context.Context, r *directory.AccountReader, e External) (v directory.Invitation, refusal, err error) {
	var state string
	if e.Invitation != "" {
		v, _, state, err = s.findInvitation(ctx, r, e.Invitation)
	} else if v, err = r.InvitationByEmail(ctx, e.Email); err == nil {
		state, err = s.stateOf(ctx, r, v)
	}
	switch {
	case problem.Is(err, problem.NotFound) && e.Invitation != "":
		return v, err, nil
	case problem.Is(err, problem.NotFound):
		return v, problem.New(problem.Denied, "%s is not a member of this workspace; ask a workspace admin for an invitation", e.Email), nil
	case err == nil && v.Email != "" && v.Email != e.Email:
		return v, problem.New(problem.Denied, "this invitation is for %s, but you signed in as %s; use that account, or ask a workspace admin for a new invitation", v.Email, e.Email), nil
	}
	return v, checkPending(state), err
}

// confirmEmail records that the holder of an address has signed in to an account. If a user typed that
// address when joining through an open link, it may have been someone else, so it removes the
// credentials and sessions that predate the proof. Owners keep theirs, as a fallback for the provider.
func (s *Service) confirmEmail(ctx context.Context, t *directory.AccountTx, a directory.Account, email string) error {
	if a.UnverifiedEmail != email {
		return nil
	}
	if a.UnverifiedEmail = ""; a.Owner {
		return t.PutAccount(ctx, a)
	}
	a = withoutSecondFactor(a)
	if err := s.setPassword(ctx, t, &a, "", ""); err != nil {
		return err
	}
	return audit(ctx, t, a.ID, "password.remove", a.ID, "the identity provider verified an address that was unverified")
}

// IssueSSOLink returns a sign-in link for a user whom the identity provider has authenticated. The
// provider is responsible for the second factor.
func (s *Service) IssueSSOLink(ctx context.Context, p topology.Place, u topology.UserID) (link chat.LinkResponse, err error) {
	err = s.update(ctx, p, func(t *directory.AccountTx) error {
		switch a, err := t.Account(ctx, u); {
		case err != nil:
			return err
		case a.Bot:
			return errBot()
		case a.Inactive:
			return errDeactivated()
		}
		link, err = s.issueLink(ctx, t, p.Workspace, u, methodSSO)
		return err
	})
	return link, err
}
