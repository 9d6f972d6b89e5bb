package provision

import (
	"context"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/cell/directory/identity"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// match is the result of looking for a new entry's account.
type match struct {
	identity.Decision

	account directory.Account // of the Decision
	sameID  bool
	// namesake is a leaver who had the entry's address, and whose account has the name that the entry's would get.
	namesake topology.UserID
}

func (s Source) originPrefix() string {
	if s == LDAP {
		return identity.LDAPPrefix
	}
	return identity.ProviderPrefix
}

func (p planner) evidenceOf(u User) directory.Evidence {
	e := directory.Evidence{Addresses: u.addresses(), ID: identity.Origin(p.source.originPrefix(), u.ExternalID)}
	if p.source == LDAP {
		e.Login = identity.Origin(identity.LDAPPrefix, u.UserName)
	}
	return e
}

// match applies package identity to an entry. If only is set, it ignores all other accounts.
func (p planner) match(ctx context.Context, u User, e directory.Evidence, only topology.UserID) (m match, _ error) {
	candidates, accounts, err := p.candidates(ctx, e)
	candidates = slices.DeleteFunc(candidates, func(c identity.Candidate) bool { return only != "" && c.ID != only })
	m.Decision = identity.Decide(identity.Claim{Inactive: !u.Active, Credential: p.source.authenticates()}, candidates)
	m.account = accounts[m.Account]
	for _, c := range candidates {
		m.sameID = m.sameID || c.ID == m.Account && c.SameID
		if c.Inactive && (c.Taken || c.OtherID) && markup.Fold(accounts[c.ID].Name) == u.accountName() {
			m.namesake = c.ID
		}
	}
	return m, err
}

func (p planner) candidates(ctx context.Context, e directory.Evidence) ([]identity.Candidate, map[topology.UserID]directory.Account, error) {
	candidates, accounts, err := p.Candidates(ctx, e)
	candidates = slices.DeleteFunc(candidates, func(c identity.Candidate) bool { return p.readdressed[c.ID] })
	for i := 0; i < len(candidates) && err == nil; i++ {
		c := &candidates[i]
		var l link
		l, err = first(linksBy(ctx, p.reader, `person`, c.ID))
		c.Taken, c.Inactive = l.user != "", c.Inactive || p.leaving[c.ID]
	}
	return candidates, accounts, err
}

// errErased is the cause of the refusal of an erased user's entry. No report may name that entry.
var errErased = problem.New(problem.Conflict, "this entry belongs to an erased user; remove it from the directory, or run `parley directory separate` "+
	"with that user's ID to allow a new account")

func (p planner) checkNotErased(ctx context.Context, u User) error {
	erased, err := p.IsErased(ctx, identity.Origin(p.source.originPrefix(), u.ExternalID))
	if erased {
		return errErased
	}
	return err
}

// formerSuffix ends the name of a leaver whose name another person has taken.
const formerSuffix = "-former"

// giveUpName renames a deactivated account, so that a new one can have its name.
func (w *writer) giveUpName(ctx context.Context, id topology.UserID) error {
	a, err := w.Account(ctx, id)
	if err != nil || !a.Inactive || a.Erased() || strings.Contains(a.Name, formerSuffix) {
		return err
	}
	const maxRunes = 60
	name := []rune(a.Name)
	return w.tx.Rename(ctx, id, string(name[:min(len(name), maxRunes)])+formerSuffix)
}

func isInUse(a directory.Account) bool { return a.Password != "" || a.HasSSO || a.HasSessions }
