package accounts

import (
	"cmp"
	"context"
	"errors"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// useCode checks a code within the rate limits, and stores that it was used.
func (s *Service) useCode(ctx context.Context, t *directory.AccountTx, c Caller, a *directory.Account, code string) error {
	now := s.now()
	wrong := problem.Field("code", "is wrong or was already used; wait for the next code, and check that your device's clock is right")
	if isRecoveryCode(code) {
		wrong = problem.Field("code", "this recovery code is wrong or was already used; each works once, so enter another one")
	}
	err := codeLimits(a.ID, c.Address).judge(ctx, t, now, func() bool { return consumeCode(a, code, now) }, wrong)
	if errors.As(err, &wrongGuess{}) { // it may mean that someone else knows the password
		return cmp.Or(audit(ctx, t, c.User, "second_factor.reject_code", a.ID, ""), err)
	}
	if err != nil {
		return err
	}
	return t.PutAccount(ctx, *a)
}

// enroll makes secret the user's second factor if code matches it, ends the user's other sessions
// and returns new recovery codes.
func (s *Service) enroll(ctx context.Context, t *directory.AccountTx, c Caller, a directory.Account, secret, code string) ([]string, error) {
	a = withoutSecondFactor(a)
	a.TOTPSecret = secret
	codes := replaceRecoveryCodes(&a)
	if err := s.useCode(ctx, t, c, &a, code); err != nil {
		return nil, err
	}
	if err := t.EndSessions(ctx, a.ID, c.Session, s.now()); err != nil {
		return nil, err
	}
	return codes, audit(ctx, t, a.ID, "second_factor.enable", a.ID, "")
}

func withoutSecondFactor(a directory.Account) directory.Account {
	a.TOTPSecret, a.TOTPPending, a.TOTPStep, a.RecoveryCodes = "", "", 0, nil
	return a
}

// BeginTOTP generates a secret for the caller, which takes effect with ConfirmTOTP.
func (s *Service) BeginTOTP(ctx context.Context, c Caller, currentPassword string) (out chat.TOTPEnrollment, err error) {
	ws, err := s.workspace(ctx, c.Place)
	if err != nil {
		return out, err
	}
	prepare := func(_ hashSlot, a directory.Account) (err error) {
		out, err = newEnrollment(ws, a)
		return err
	}
	err = s.withCurrentPassword(ctx, c, currentPassword, prepare, func(t *directory.AccountTx, a directory.Account) error {
		if a.TOTPSecret != "" {
			return problem.New(problem.Conflict, "you already have a second factor; turn it off before you set up another")
		}
		a.TOTPPending = out.Secret
		return t.PutAccount(ctx, a)
	})
	return out, err
}

// ConfirmTOTP completes the caller's enrollment, and returns recovery codes.
func (s *Service) ConfirmTOTP(ctx context.Context, c Caller, code string) (codes []string, err error) {
	err = s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		a, err := callerAccount(ctx, t, c)
		if err != nil {
			return err
		}
		if normalizeCode(code) == "" {
			return problem.Field("code", "is missing; enter the code that your authenticator app shows")
		}
		if a.TOTPPending == "" {
			return problem.New(problem.Conflict, "no second factor is waiting for confirmation; start the setup again")
		}
		codes, err = s.enroll(ctx, t, c, a, a.TOTPPending, code)
		return err
	})
	return codes, err
}

// DisableTOTP removes the caller's second factor. If the policy requires one, it also ends the
// sessions that depend on it, and the user enrolls another device at the next sign-in.
func (s *Service) DisableTOTP(ctx context.Context, c Caller, code string) error {
	return s.withCode(ctx, c, code, "second_factor.disable", func(t *directory.AccountTx, a *directory.Account) error {
		*a = withoutSecondFactor(*a)
		policy, err := t.Policy(ctx)
		if err != nil || !policy.RequireSecondFactor || a.Password == "" && !a.HasLDAP {
			return err
		}
		return t.EndSessions(ctx, a.ID, "", s.now())
	})
}

// ReplaceRecoveryCodes replaces the caller's recovery codes, and returns the new ones.
func (s *Service) ReplaceRecoveryCodes(ctx context.Context, c Caller, code string) (codes []string, err error) {
	err = s.withCode(ctx, c, code, "second_factor.replace_recovery_codes", func(_ *directory.AccountTx, a *directory.Account) error {
		codes = replaceRecoveryCodes(a)
		return nil
	})
	return codes, err
}

// withCode checks a code of the caller, and then applies, stores and audits a change of the account.
func (s *Service) withCode(ctx context.Context, c Caller, code, action string, change func(*directory.AccountTx, *directory.Account) error) error {
	return s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		a, err := callerAccount(ctx, t, c)
		if err != nil {
			return err
		}
		if a.TOTPSecret == "" {
			return problem.New(problem.Conflict, "you have no second factor; set one up first")
		}
		if err := s.useCode(ctx, t, c, &a, code); err != nil {
			return err
		}
		if err := change(t, &a); err != nil {
			return err
		}
		if err := t.PutAccount(ctx, a); err != nil {
			return err
		}
		return audit(ctx, t, a.ID, action, a.ID, "")
	})
}

// ResetSecondFactor removes a user's second factor for an admin, and ends the user's sessions. It has
// no effect if the user has none.
func (s *Service) ResetSecondFactor(ctx context.Context, c Caller, u topology.UserID) error {
	return s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		a, err := managedAccount(ctx, t, c, u)
		if err != nil || a.TOTPSecret == "" {
			return err
		}
		if err := t.PutAccount(ctx, withoutSecondFactor(a)); err != nil {
			return err
		}
		if err := t.ClearAttempts(ctx, codeKey(u)); err != nil {
			return err
		}
		if err := t.EndSessions(ctx, u, "", s.now()); err != nil {
			return err
		}
		return audit(ctx, t, c.User, "second_factor.reset", u, "")
	})
}

// managedAccount returns an account whose credentials the admin c may reset. Admins cannot reset their
// own, because a stolen session would then be enough to replace them.
func managedAccount(ctx context.Context, t *directory.AccountTx, c Caller, u topology.UserID) (directory.Account, error) {
	if u == c.User {
		return directory.Account{}, problem.New(problem.Denied, "you cannot reset your own credentials; change them in your account settings, or ask another owner or the operator")
	}
	a, err := t.Account(ctx, u)
	if err != nil {
		return a, err
	}
	return a, checkManages(c, a.User)
}
