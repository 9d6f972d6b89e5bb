package gateway

import (
	"context"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

// checkAccountStatus looks whether the session's user may come in. When the token was made is the edge's to
// compare: see chat.Hello.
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
	s.mu.Lock()
	s.signedOutAt, s.revokedSignIns = account.SignedOut, account.Ended
	s.mu.Unlock()
	return nil
}

// onAccountStatusChange has the sessions of somebody end who may not stay; without a user anybody's standing
// may be another.
func (g *Gateway) onAccountStatusChange(p topology.Place, id topology.UserID) {
	g.statusVersion.Add(1)
	if id == "" {
		g.spawn(g.recheckAccounts)
		return
	}
	if u := g.user(userKey{p, id}); u != nil {
		g.spawn(func(ctx context.Context) {
			for {
				account, err := g.loadAccount(ctx, u)
				if err == nil {
					u.closeRevoked(account)
				}
				if err == nil || problem.Is(err, problem.NotFound) || !g.waitToRetry(ctx, "whether somebody may stay", err) {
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

// changedAccounts lists the users of a place whose standing was ever changed.
func (g *Gateway) changedAccounts(ctx context.Context, p topology.Place) ([]directory.User, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return g.deps.Directory.Standings(ctx, p)
}

// recheckAccounts looks at all whose standing was ever changed.
func (g *Gateway) recheckAccounts(ctx context.Context) {
	places := map[topology.Place]struct{}{}
	g.mu.Lock()
	for _, us := range g.users {
		for _, u := range us {
			places[u.key.Place] = struct{}{}
		}
	}
	g.mu.Unlock()
	for p := range places {
		all, err := g.changedAccounts(ctx, p)
		for ; err != nil; all, err = g.changedAccounts(ctx, p) {
			if !g.waitToRetry(ctx, "who may stay", err) {
				return
			}
		}
		for _, account := range all {
			if u := g.user(userKey{p, account.ID}); u != nil {
				u.closeRevoked(account)
			}
		}
	}
}

// closeRevoked ends the sessions that began before a sign-out, or all if the user is deactivated. When one of
// the user's sign-ins has ended, only edges know which sockets are its: they open all of the user's again,
// which clients don't notice, and close those that the hello says are over.
func (u *user) closeRevoked(account directory.User) {
	for _, s := range u.allSessions() {
		s.mu.Lock()
		signedOut, known := s.signedOutAt < account.SignedOut, s.revokedSignIns
		s.mu.Unlock()
		switch {
		case account.Inactive || signedOut:
			s.refuse(problem.New(problem.Unauthentic, "you were signed out; get a new token"))
		case hasNewRevocations(known, account.Ended):
			s.refuse(problem.New(problem.Unavailable, "a sign-in of this user has ended"))
		}
	}
}

// hasNewRevocations reports whether more sign-ins have ended than a session's edge was told of.
func hasNewRevocations(sent, current string) bool {
	known := strings.Fields(sent)
	return slices.ContainsFunc(strings.Fields(current), func(id string) bool { return !slices.Contains(known, id) })
}
