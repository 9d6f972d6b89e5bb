package provision

import (
	"context"
	"slices"
	"time"

	"parley/cell/directory"
	"parley/cell/directory/identity"
	"parley/internal/collect"
	"parley/internal/mailaddr"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// visibleUsers selects the users that a source sees: those that it has linked and not deleted, and unlinked accounts that
// have an address. An identity provider looks a user up before it creates or deactivates one.
const visibleUsers = ` FROM users` + inWorkspace + ` AND bot = 0 AND COALESCE(
	(SELECT deleted FROM provisioned_users` + inWorkspace + ` AND person = users.id AND source = $3),
	(SELECT 0 FROM addresses` + inWorkspace + ` AND person = users.id LIMIT 1)) = 0`

// User returns a user, or NotFound. Like the other lookups, it includes unlinked accounts that have an address.
func (s *Service) User(ctx context.Context, p topology.Place, id topology.UserID) (UserRecord, error) {
	return read(ctx, s, p, func(ctx context.Context, r reader) (UserRecord, error) {
		l, err := r.user(ctx, id)
		return l.record(), err
	})
}

// FindUsers returns the linked users whose key has a value. If there are none, it returns the unlinked accounts that have
// the value as their address.
func (s *Service) FindUsers(ctx context.Context, p topology.Place, key Key, value string) ([]UserRecord, error) {
	name, address := `external_id`, mailaddr.Normalize(value)
	switch key {
	case ByName:
		name, value = `folded`, markup.Fold(value)
	case ByEmail:
		name, value = `address`, address
	case ByExternalID:
	}
	return read(ctx, s, p, func(ctx context.Context, r reader) ([]UserRecord, error) {
		links, err := linksBy(ctx, r, name, value)
		if err != nil {
			return nil, err
		}
		if links = slices.DeleteFunc(links, func(l link) bool { return l.deleted }); len(links) > 0 || key == ByExternalID {
			return records(r.withAccounts(ctx, links))
		}
		candidates, _, err := planner{reader: r}.candidates(ctx, directory.Evidence{Addresses: []string{address}})
		if err != nil {
			return nil, err
		}
		candidates = slices.DeleteFunc(candidates, func(c identity.Candidate) bool { return c.Taken })
		if slices.ContainsFunc(candidates, func(c identity.Candidate) bool { return !c.Inactive }) {
			candidates = slices.DeleteFunc(candidates, func(c identity.Candidate) bool { return c.Inactive })
		}
		us := collect.Map(candidates, func(c identity.Candidate) topology.UserID { return c.ID })
		return records(r.users(ctx, us))
	})
}

// UsersAfter returns up to PageMax users with a greater ID, sorted by ID.
func (s *Service) UsersAfter(ctx context.Context, p topology.Place, after topology.UserID) ([]UserRecord, error) {
	return read(ctx, s, p, func(ctx context.Context, r reader) ([]UserRecord, error) {
		us, err := column[topology.UserID](ctx, r, `SELECT id`+visibleUsers+` AND id > $4 ORDER BY id LIMIT $5`, s.source, after, PageMax)
		if err != nil {
			return nil, err
		}
		return records(r.users(ctx, us))
	})
}

func pageSize(limit int) int { return min(max(limit, 0), PageMax) }

// Count returns the numbers of linked users and groups.
func (s *Service) Count(ctx context.Context, p topology.Place) (users, groups int, err error) {
	users, err = read(ctx, s, p, func(ctx context.Context, r reader) (int, error) {
		return r.count(ctx, ` FROM provisioned_users`+inWorkspace+` AND source = $3 AND deleted = 0`, s.source)
	})
	if err == nil {
		_, groups, err = s.Groups(ctx, p, 0, 0)
	}
	return users, groups, err
}

func (r reader) user(ctx context.Context, id topology.UserID) (linked, error) {
	l, err := first(r.users(ctx, []topology.UserID{id}))
	if err == nil && l.account.ID == "" {
		l, err = r.replacementOf(ctx, id)
	}
	if err == nil && l.account.ID == "" {
		err = problem.New(problem.NotFound, "no such user")
	}
	return l, err
}

// replacementOf returns the linked account that an owner has put in the place of another, or the zero value.
func (r reader) replacementOf(ctx context.Context, id topology.UserID) (linked, error) {
	scan := func(s directory.Scanner) (u topology.UserID, err error) { err = s.Scan(&u); return u, err }
	us, err := directory.SelectIn(ctx, r.Reader, scan, `person`, `origins`, `origin`, []string{identity.ReplacedPrefix + string(id)})
	if err != nil {
		return linked{}, err
	}
	found, err := r.users(ctx, us)
	return first(slices.DeleteFunc(found, func(l linked) bool { return l.link.user == "" }), err)
}

// users returns those of the given users that visibleUsers selects. For an unlinked account, the link has no user and
// holds the account's own values.
func (r reader) users(ctx context.Context, us []topology.UserID) ([]linked, error) {
	accounts, err := r.UsersByID(ctx, us)
	if err != nil {
		return nil, err
	}
	addresses, err := r.Addresses(ctx, us...)
	if err != nil {
		return nil, err
	}
	byUser := make(map[topology.UserID]link, len(us))
	for _, address := range slices.Backward(addresses) {
		a := accounts[address.User]
		byUser[a.ID] = link{address: address.Email, sent: User{UserName: address.Email, Email: address.Email, DisplayName: a.DisplayName, Title: a.Profile.Title}}
	}
	links, err := linksBy(ctx, r, `person`, us...)
	for _, l := range links {
		byUser[l.user] = l
	}
	var out []linked
	for _, u := range us {
		if l, ok := byUser[u]; ok && !l.deleted && !accounts[u].Bot {
			out = append(out, linked{l, accounts[u]})
		}
	}
	return out, err
}

func (l linked) record() UserRecord {
	out := UserRecord{User: l.link.sent, ID: l.account.ID, Linked: l.link.user != ""}
	out.Active = !l.account.Inactive
	if out.Linked {
		out.Created, out.Modified = time.UnixMicro(l.link.created), time.UnixMicro(l.link.modified)
	}
	return out
}

func records(all []linked, err error) ([]UserRecord, error) {
	return collect.Map(all, linked.record), err
}
