package accounts

import (
	"context"
	"fmt"
	"slices"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// revokeBatch is the number of sessions that one transaction revokes.
const revokeBatch = 200

// Policy returns a workspace's sign-in policy.
func (s *Service) Policy(ctx context.Context, p topology.Place) (policy chat.SignInPolicy, err error) {
	err = s.dir.ReadAccounts(ctx, p, func(ctx context.Context, r *directory.AccountReader) (err error) {
		policy, err = r.Policy(ctx)
		return err
	})
	return policy, err
}

// SetPolicy stores the sign-in policy for an owner, and ends the sessions that do not meet it. If it
// fails partway, repeating it ends the remaining ones. A dry run only counts them.
func (s *Service) SetPolicy(ctx context.Context, c Caller, policy chat.SignInPolicy, dryRun bool) (chat.PolicyResult, error) {
	out := chat.PolicyResult{SignInPolicy: policy}
	err := s.update(ctx, c.Place, func(t *directory.AccountTx) error {
		was, err := t.Policy(ctx)
		if err != nil {
			return err
		}
		if err := checkPolicyChange(ctx, t, c, was, policy); err != nil || dryRun || was == policy {
			return err
		}
		if err := t.PutPolicy(ctx, policy); err != nil {
			return err
		}
		return audit(ctx, t, c.User, "sign_in_policy.set", "", fmt.Sprintf("require_sso=%t, require_second_factor=%t", policy.RequireSSO, policy.RequireSecondFactor))
	})
	if err == nil && policy != (chat.SignInPolicy{}) {
		out.SessionsEnded, err = s.endViolatingSessions(ctx, c, policy, dryRun)
	}
	return out, err
}

// checkPolicyChange rejects a policy that users cannot meet, or that would lock the caller out.
func checkPolicyChange(ctx context.Context, t *directory.AccountTx, c Caller, was, policy chat.SignInPolicy) error {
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
		err := s.dir.ReadAccounts(ctx, c.Place, func(ctx context.Context, r *directory.AccountReader) (err error) {
			page, err = r.SessionsViolating(ctx, policy, after, revokeBatch, s.now())
			return err
		})
		if err != nil || len(page) == 0 {
			return n, err
		}
		after = page[len(page)-1].ID
		page = slices.DeleteFunc(page, func(r directory.SessionRef) bool { return r.ID == c.Session })
		n += len(page)
		if dryRun {
			continue
		}
		if err := s.update(ctx, c.Place, func(t *directory.AccountTx) error { return t.RevokeSessions(ctx, page, s.now()) }); err != nil {
			return n, err
		}
	}
}
