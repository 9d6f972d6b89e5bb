package accounts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// revokeBatch is the number of sessions that one transaction revokes.
const revokeBatch = 200

// Policy returns a workspace's sign-in policy.
func (s *Service) Policy(ctx context.Context, p topology.Place) (policy chat.SignInPolicy, err error) {
	err = s.dir.ReadAccounts(ctx, p, func(ctx context.Context, r *directory.Reader) (err error) {
		policy, err = r.Policy(ctx)
		return err
	})
	return policy, err
}

// SetPolicy stores the sign-in policy, and ends the sessions that do not meet it. If it fails partway,
// repeating it ends the remaining ones. A dry run only counts them. A policy without a maximum session
// age keeps the stored one, which is all that an admin who is not an owner can change.
func (s *Service) SetPolicy(ctx context.Context, c Caller, policy chat.SignInPolicy, dryRun bool) (out chat.PolicyResult, err error) {
	if age := policy.MaxSessionAgeSeconds; age != nil && *age != 0 && (*age < chat.SessionAgeSecondsMin || *age > chat.SessionAgeSecondsMax) {
		return out, problem.Field("max_session_age_seconds", "must be between 1 minute and 365 days, or 0 for the default")
	}
	err = s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		was, err := t.Policy(ctx)
		if err != nil {
			return err
		}
		out.SignInPolicy = policy
		out.MaxSessionAgeSeconds = cmp.Or(policy.MaxSessionAgeSeconds, was.MaxSessionAgeSeconds)
		if err := checkPolicyChange(ctx, t, c, was, policy); err != nil || dryRun {
			return err
		}
		return savePolicy(ctx, t, c, was, out.SignInPolicy)
	})
	enforced := out.SignInPolicy
	if !c.Owner {
		enforced = onlySessionAge(enforced)
	}
	if err == nil && enforced != (chat.SignInPolicy{}) {
		out.SessionsEnded, err = s.endViolatingSessions(ctx, c, enforced, dryRun)
	}
	return out, err
}

// savePolicy stores and audits the parts of a policy that have changed.
func savePolicy(ctx context.Context, t *directory.AccountTx, c Caller, was, policy chat.SignInPolicy) error {
	var changes []string
	if !sameMethods(was, policy) {
		if err := t.PutPolicy(ctx, policy); err != nil {
			return err
		}
		changes = append(changes, fmt.Sprintf("require_sso=%t, require_second_factor=%t", policy.RequireSSO, policy.RequireSecondFactor))
	}
	if age := policy.MaxSessionAge(); age != was.MaxSessionAge() {
		if err := t.PutMaxSessionAge(ctx, age); err != nil {
			return err
		}
		changes = append(changes, fmt.Sprintf("max_session_age_seconds=%.0f", age.Seconds()))
	}
	if len(changes) == 0 {
		return nil
	}
	return audit(ctx, t, c.User, "sign_in_policy.set", "", strings.Join(changes, ", "))
}

// sameMethods reports whether two policies require the same sign-in methods.
func sameMethods(a, b chat.SignInPolicy) bool {
	return a.RequireSSO == b.RequireSSO && a.RequireSecondFactor == b.RequireSecondFactor
}

// checkPolicyChange rejects a policy that the caller may not set, that users cannot meet, or that would lock the caller out.
func checkPolicyChange(ctx context.Context, t *directory.AccountTx, c Caller, was, policy chat.SignInPolicy) error {
	if !c.Owner && !sameMethods(was, policy) {
		return problem.New(problem.Denied, "only an owner can change whether single sign-on or a second factor is required")
	}
	configured, err := t.SSOConfigured(ctx)
	if err != nil {
		return err
	}
	if policy.RequireSSO && !configured {
		return problem.New(problem.Conflict, "cannot require single sign-on: no identity provider is configured; add one first")
	}
	if c.User == "" {
		return nil
	}
	a, err := t.Account(ctx, c.User)
	if err != nil {
		return err
	}
	bySSO, err := t.IsSSOSession(ctx, c.Session)
	switch {
	case err != nil || bySSO:
		return err
	case policy.RequireSSO && !was.RequireSSO && a.Password == "":
		return problem.New(problem.Conflict, "cannot require single sign-on: you could be locked out; first set a password or sign in through the identity provider")
	case policy.RequireSecondFactor && !was.RequireSecondFactor && a.TOTPSecret == "":
		return problem.New(problem.Conflict, "cannot require a second factor while you have none; first set one up in your account settings")
	}
	return nil
}

// endViolatingSessions revokes the sessions that do not meet a policy, except the caller's, and returns
// their number.
func (s *Service) endViolatingSessions(ctx context.Context, c Caller, policy chat.SignInPolicy, dryRun bool) (n int, err error) {
	for after := ""; ; {
		var page []directory.SessionRef
		err := s.dir.ReadAccounts(ctx, c.Place, func(ctx context.Context, r *directory.Reader) (err error) {
			page, err = r.SessionsViolating(ctx, policy, after, revokeBatch, s.now())
			return err
		})
		if err != nil || len(page) == 0 {
			return n, err
		}
		after = page[len(page)-1].ID
		page = slices.DeleteFunc(page, func(r directory.SessionRef) bool { return r.ID == c.Session })
		if !dryRun {
			if err := s.update(ctx, c.Place, func(t *directory.AccountTx) error { return t.RevokeSessions(ctx, page, s.now()) }); err != nil {
				return n, err
			}
		}
		n += len(page)
	}
}
