package accounts

import (
	"context"
	"crypto/rand"
	"net/url"
	"slices"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/notify/mail"
	"parley/internal/mailaddr"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

const confirmTTL = 7 * 24 * time.Hour

// isInUse reports whether someone has signed in to an account.
func isInUse(a directory.Account) bool { return isClaimed(a) || a.HasSessions }

// findByAddress returns the account with an address, or the zero Account, and whether its user has
// confirmed the address. An unconfirmed one does not displace a confirmed one.
func findByAddress(ctx context.Context, r *directory.Reader, email string) (_ directory.Account, confirmed bool, _ error) {
	all, err := r.AccountsByConfirmedEmail(ctx, email)
	if a := preferred(all); err != nil || a.ID != "" && !a.Inactive {
		return a, true, err
	}
	all, err = r.AccountsByEmail(ctx, email)
	return preferred(all), false, err
}

func findAddress(all []directory.Address, email string) (directory.Address, bool) {
	if i := slices.IndexFunc(all, func(a directory.Address) bool { return a.Email == email }); i >= 0 {
		return all[i], true
	}
	return directory.Address{}, false
}

// Address returns a user's main address.
func (s *Service) Address(ctx context.Context, p topology.Place, u topology.UserID) (out chat.EmailAddress, err error) {
	all, err := s.addresses(ctx, p, u)
	if len(all) > 0 {
		out = chat.EmailAddress{Email: all[0].Email, Confirmed: all[0].Confirmed}
	}
	return out, err
}

func (s *Service) addresses(ctx context.Context, p topology.Place, u topology.UserID) (all []directory.Address, err error) {
	err = s.dir.ReadAccounts(ctx, p, func(ctx context.Context, r *directory.Reader) (err error) {
		all, err = r.Addresses(ctx, u)
		return err
	})
	return all, err
}

// CheckMayConfirm returns an error unless the caller is an operator, who can sign in as any user anyway.
func CheckMayConfirm(c Caller) error {
	if c.User != "" {
		return problem.New(problem.Denied, "only an operator can mark an email address as confirmed; omit that, and the user confirms it")
	}
	return nil
}

// SetAddress replaces a user's addresses for an admin, or removes them if the address is empty. Removing
// an address also removes the user's link to the identity provider, which may be based on it.
func (s *Service) SetAddress(ctx context.Context, c Caller, u topology.UserID, in chat.EmailAddress) (err error) {
	next := directory.Address{User: u, Confirmed: in.Confirmed}
	if mailaddr.Normalize(in.Email) != "" {
		next.Email, err = parseEmail(in.Email)
	}
	if err == nil && in.Confirmed {
		err = CheckMayConfirm(c)
	}
	if err != nil {
		return err
	}
	var before []directory.Address
	var a directory.Account
	err = s.update(ctx, c.Place, func(t *directory.AccountTx) (err error) {
		if a, err = t.Account(ctx, u); err != nil {
			return err
		}
		if before, err = t.Addresses(ctx, u); err != nil {
			return err
		}
		return replaceAddresses(ctx, t, before, next)
	})
	if _, had := findAddress(before, next.Email); err != nil || had && len(before) == 1 {
		return err
	}
	s.reportAddressChange(ctx, c.Place, before, next.Email)
	if next.Email != "" && !next.Confirmed && isInUse(a) {
		s.offerConfirmation(ctx, c.Place, u, next.Email)
	}
	return nil
}

func replaceAddresses(ctx context.Context, t *directory.AccountTx, before []directory.Address, next directory.Address) error {
	kept, had := findAddress(before, next.Email)
	vouched := next.Confirmed
	next.Confirmed = vouched || kept.Confirmed
	if err := t.ReplaceAddresses(ctx, next); err != nil {
		return err
	}
	if vouched {
		if err := t.ConfirmAddress(ctx, next.User, next.Email); err != nil {
			return err
		}
	}
	if len(before) == 0 || had && len(before) == 1 {
		return nil
	}
	return t.UnlinkSSO(ctx, next.User)
}

// AddressAdded tells a user that an import has added an address to the account.
func (s *Service) AddressAdded(ctx context.Context, p topology.Place, u topology.UserID, email string) {
	email = mailaddr.Normalize(email)
	s.report(ctx, p, u, nil, email, "The email address %s was added to your account", email)
}

// SendConfirmation sends a link to an unconfirmed address of the caller.
func (s *Service) SendConfirmation(ctx context.Context, c Caller, text string) error {
	if s.mailer == nil {
		return problem.New(problem.Conflict, "this server cannot send email; ask its operator to confirm your address")
	}
	email := mailaddr.Normalize(text)
	secret := rand.Text()
	var a directory.Account
	err := s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		all, err := t.Addresses(ctx, c.User)
		if err != nil {
			return err
		}
		if address, has := findAddress(all, email); !has || address.Confirmed {
			return problem.Field("email", "is not an unconfirmed address of your account")
		}
		if err := confirmationLimits(c.User).take(ctx, t, 1, s.now()); err != nil {
			return err
		}
		if a, err = t.Account(ctx, c.User); err != nil {
			return err
		}
		return t.PutToken(ctx, secret, directory.AuthToken{
			Kind: directory.ConfirmToken, Person: c.User, Email: email, Issuer: s.issuer(Caller{}), Until: s.now().Add(confirmTTL).UnixMicro(),
		})
	})
	if err != nil {
		return err
	}
	workspace, lang := s.workspaceName(ctx, c.Place), s.languageOf(ctx, c.Place, c.User)
	link := s.url(chat.ConfirmFragment, cellapi.Link(c.Place.Workspace, secret)+"&email="+url.QueryEscape(email))
	s.sendMail(ctx, c.Place, mail.Message{
		ToAddress: email, Subject: lang.Sprintf("Confirm your email address for %s on Parley", workspace),
		Text: lang.Sprintf("Open this link to confirm that this address belongs to your account %s in %s:\n\n%s\n\n"+
			"Until then, it gets no notifications and cannot reset your password. If the account is not yours, ignore this email and do not forward it.\n",
			a.Name, workspace, link),
	})
	return nil
}

// offerConfirmation is like SendConfirmation if the server can send email. The user can ask again after a failure.
func (s *Service) offerConfirmation(ctx context.Context, p topology.Place, u topology.UserID, email string) {
	if s.mailer == nil {
		return
	}
	if err := s.SendConfirmation(ctx, Caller{Place: p, User: u}, email); err != nil {
		s.log.Warn("failed to send an address confirmation", "workspace", p.Workspace, "user", u, "err", err)
	}
}

// Confirm confirms an address of the caller. It needs both the link and the user's credential, because an
// admin could otherwise give a user the admin's own address and confirm it (A5).
func (s *Service) Confirm(ctx context.Context, c Caller, in chat.ConfirmEmail) error {
	email := mailaddr.Normalize(in.Email)
	return s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		all, err := t.Addresses(ctx, c.User)
		address, has := findAddress(all, email)
		if err != nil || address.Confirmed {
			return err
		}
		k, found, err := t.Token(ctx, directory.ConfirmToken, secretOf(in.Token), s.now())
		switch {
		case err != nil:
			return err
		case found && k.Person != c.User:
			return problem.New(problem.Denied, "this link is for another account; sign in with that account, and open the link again")
		case !found || !has || k.Email != email:
			return problem.New(problem.NotFound, "this confirmation link has expired; request a new one in your preferences")
		}
		if err := t.DeleteToken(ctx, secretOf(in.Token)); err != nil {
			return err
		}
		if err := t.ConfirmAddress(ctx, c.User, email); err != nil {
			return err
		}
		return audit(ctx, t, c.User, "user.confirm_email", c.User, email)
	})
}
