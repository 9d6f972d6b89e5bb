package gateway

import (
	"context"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

// checkAccountStatus verifies that the session's user exists and is active. The edge checks whether
// the token has been revoked; see chat.Hello.
func (s *session) checkAccountStatus(ctx context.Context) error {
	account, err := s.g.deps.Directory.User(ctx, s.place, s.open.User)
	switch {
	case problem.Is(err, problem.NotFound):
		return problem.New(problem.Unauthentic, "the token's user is not in this workspace")
	case err != nil:
		return err
	case account.Inactive:
		return account.Admits(s.g.deps.Now())
	}
	s.setAway(account.Profile)
	s.setRole(account)
	s.mu.Lock()
	s.signedOutAt, s.revokedSignIns = account.SignedOut, account.Ended
	s.mu.Unlock()
	return nil
}

// onAccountStatusChange closes the user's sessions that are no longer authorized, and applies
// profile changes. An empty id means that any user may have changed.
func (g *Gateway) onAccountStatusChange(p topology.Place, id topology.UserID) {
	g.statusVersion.Add(1)
	g.presence.watcher.invalidate(userKey{p, id}, staleProfile)
	if id == "" {
		g.tasks.spawn(g.recheckAccounts)
		return
	}
	if u := g.users.find(userKey{p, id}); u != nil {
		g.tasks.spawn(func(ctx context.Context) {
			for {
				account, err := g.loadAccount(ctx, u)
				if err == nil {
					u.applyAccount(account)
				}
				if err == nil || problem.Is(err, problem.NotFound) || !g.tasks.waitToRetry(ctx, "check account status", err) {
					return
				}
			}
		})
	}
}

func (g *Gateway) loadAccount(ctx context.Context, u *user) (directory.User, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return g.deps.Directory.User(ctx, u.key.Place, u.key.id)
}

// changedAccounts returns the workspace's users whose account status has ever changed.
func (g *Gateway) changedAccounts(ctx context.Context, p topology.Place) ([]directory.User, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return g.deps.Directory.Standings(ctx, p)
}

// recheckAccounts rechecks the sessions of every user whose account status has ever changed.
func (g *Gateway) recheckAccounts(ctx context.Context) {
	for p := range g.users.byPlace() {
		all, err := g.changedAccounts(ctx, p)
		for ; err != nil; all, err = g.changedAccounts(ctx, p) {
			if !g.tasks.waitToRetry(ctx, "list account status changes", err) {
				return
			}
		}
		for _, account := range all {
			if u := g.users.find(userKey{p, account.ID}); u != nil {
				u.applyAccount(account)
			}
		}
	}
}

// applyAccount updates the user's sessions after a change to the account status, role or profile.
func (u *user) applyAccount(account directory.User) {
	u.closeRevoked(account)
	for _, s := range u.allSessions() {
		s.setAway(account.Profile)
		s.setRole(account)
	}
}

// closeRevoked closes the sessions that opened before a sign-out, or all sessions if the user is
// deactivated. When a single sign-in is revoked, only the edges know which sockets used it. The
// gateway then refuses all of the user's sessions with a retryable error; the edges reopen them
// transparently and close the sockets whose sign-in the new hello lists as revoked.
func (u *user) closeRevoked(account directory.User) {
	for _, s := range u.allSessions() {
		s.mu.Lock()
		signedOut, known := s.signedOutAt < account.SignedOut, s.revokedSignIns
		s.mu.Unlock()
		switch {
		case account.Inactive || signedOut:
			s.refuse(problem.New(problem.Unauthentic, "you were signed out; get a new token"))
		case hasNewRevocations(known, account.Ended):
			s.refuse(problem.New(problem.Unavailable, "one of the user's sign-in sessions was revoked"))
		}
	}
}

// hasNewRevocations reports whether current lists a revoked sign-in that is not in sent, the list
// that the edge last received.
func hasNewRevocations(sent, current string) bool {
	known := strings.Fields(sent)
	return slices.ContainsFunc(strings.Fields(current), func(id string) bool { return !slices.Contains(known, id) })
}
