package provision

import (
	"cmp"
	"context"
	"slices"
	"time"

	"parley/cell/directory"
	"parley/cell/directory/identity"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// CreateUser creates an account, links the one that has the user's address, or returns a deactivated or deleted user with the
// same external ID to their account. Here and in the other methods, a Conflict with a Field is a uniqueness violation.
func (s *Service) CreateUser(ctx context.Context, p topology.Place, u User) (UserRecord, error) {
	if err := u.check(); err != nil {
		return UserRecord{}, err
	}
	defer s.lists.Invalidate(p)
	return s.changeUser(ctx, p, func(ctx context.Context, pl planner) (userChange, error) {
		found, err := pl.byExternalID(ctx, u.ExternalID)
		if err != nil {
			return userChange{}, err
		}
		old := found[u.ExternalID]
		if !old.link.deleted && !old.account.Inactive {
			old = linked{}
		}
		leavers, err := pl.checkUnique(ctx, old.link.user, u)
		if err != nil {
			return userChange{}, err
		}
		c, err := pl.planEntry(ctx, old, u)
		if c.released = leavers; err == nil && c.action() == ActionCreate {
			err = pl.planName(ctx, &c, u)
		}
		return c, cmp.Or(err, c.refusal)
	})
}

// planName looks at the accounts that have the name of a new one.
func (p planner) planName(ctx context.Context, c *userChange, u User) error {
	namesakes, err := p.AccountsByName(ctx, u.accountName())
	for i := 0; i < len(namesakes) && err == nil; i++ {
		a := namesakes[i].User
		var l link
		switch l, err = first(linksBy(ctx, p.reader, `person`, a.ID)); {
		case a.Inactive && markup.Fold(l.sent.UserName) == markup.Fold(u.UserName):
			c.namesake = a.ID
		case !a.Inactive && l.user == "":
			c.doubts = append(c.doubts, p.source.newDoubt(chat.DoubtDuplicate, u, a))
		}
	}
	return err
}

// UpdateUser atomically applies edit, which may run several times and must not use the directory. It links an account that
// is not linked yet. It does not reactivate an account that an admin has deactivated.
func (s *Service) UpdateUser(ctx context.Context, p topology.Place, id topology.UserID, edit func(*User) error) (UserRecord, error) {
	return s.changeUser(ctx, p, func(ctx context.Context, pl planner) (userChange, error) {
		old, err := pl.user(ctx, id)
		if err != nil {
			return userChange{}, err
		}
		u := old.record().User
		if err := edit(&u); err != nil {
			return userChange{}, err
		}
		u.ExternalID = cmp.Or(u.ExternalID, old.link.sent.ExternalID)
		if err := u.check(); err != nil {
			return userChange{}, err
		}
		c, err := pl.planEdit(ctx, old, u)
		if err == nil && c.failure == nil {
			c.released, err = pl.checkUnique(ctx, old.account.ID, u)
		}
		return c, cmp.Or(err, c.refusal)
	})
}

func (p planner) planEdit(ctx context.Context, old linked, u User) (userChange, error) {
	switch {
	case old.link.user == "":
		e := p.evidenceOf(u)
		e.Addresses = []string{old.link.address}
		m, err := p.match(ctx, u, e, old.account.ID)
		if err == nil && m.Account == "" { // it has another ID, and is deactivated
			m.Doubt, m.account.User = identity.OtherID, old.account
		}
		if err != nil {
			return userChange{}, err
		}
		return p.planMatch(ctx, m, u)
	case u.ExternalID != old.link.sent.ExternalID:
		return p.planNewID(ctx, old, u)
	default:
		return p.planUpdate(ctx, old, u)
	}
}

// reactivationWindow is how long after a reactivation a provider may still send the external ID of the person.
const reactivationWindow = time.Hour

// planNewID plans a change of the external ID. Providers can derive it from a user's name, but they also give a new person
// the account that they find under the same user name.
func (p planner) planNewID(ctx context.Context, old linked, u User) (userChange, error) {
	a := old.account
	another := errTaken("external_id", "this user was deactivated under another external ID, and so is another person; create a new user")
	switch justReactivated := a.SignedOut == old.link.modified && time.Since(time.UnixMicro(a.SignedOut)) < reactivationWindow; {
	case a.Inactive && !u.Active:
		return userChange{}, another
	case a.Inactive, justReactivated: // the provider's next lookup finds nobody
		c, err := p.planDelete(ctx, old)
		c.failure = another
		return c, err
	case a.SignedOut >= old.link.modified && old.link.sent.ExternalID != "": // a restore or an admin may have undone a deactivation
		return userChange{}, p.source.errDoubt(identity.OtherID, u, a)
	default:
		return p.planUpdate(ctx, old, u)
	}
}

// PutUser creates, links or updates the user with an external ID, as a synchronization would. A sign-in must fail unless
// the result is Active.
func (s *Service) PutUser(ctx context.Context, p topology.Place, u User) (UserRecord, error) {
	if err := cmp.Or(checkID(u.ExternalID), u.check()); err != nil {
		return UserRecord{}, err
	}
	return s.changeUser(ctx, p, func(ctx context.Context, pl planner) (userChange, error) {
		found, err := pl.byExternalID(ctx, u.ExternalID)
		if err != nil {
			return userChange{}, err
		}
		return pl.planEntry(ctx, found[u.ExternalID], u)
	})
}

// changeUser runs plan without the write lock, and again with it if there is a change.
func (s *Service) changeUser(ctx context.Context, p topology.Place, plan func(context.Context, planner) (userChange, error)) (UserRecord, error) {
	var c userChange
	_, err := read(ctx, s, p, func(ctx context.Context, r reader) (_ struct{}, err error) {
		c, err = plan(ctx, planner{reader: r})
		return struct{}{}, err
	})
	// A repeated deactivation takes the lock too, and so waits for the standby, which may not have confirmed the first.
	if err == nil && (c.action() != "" || !c.active) {
		err = s.write(ctx, p, func(w *writer) (err error) {
			if c, err = plan(ctx, planner{reader: w.reader}); err != nil {
				return err
			}
			return w.apply(ctx, &c)
		})
	}
	if err = cmp.Or(s.remember(ctx, p, &c, err), err, c.failure); err != nil {
		return UserRecord{}, err
	}
	return linked{c.link, directory.User{ID: c.link.user, Inactive: !c.active}}.record(), nil
}

// checkUnique returns Conflict if a user other than self has the name or the external ID of u. It returns the links of the
// leavers who have the name.
func (r reader) checkUnique(ctx context.Context, self topology.UserID, u User) (leavers []link, _ error) {
	links, err := linksBy(ctx, r, `folded`, markup.Fold(u.UserName))
	if err != nil {
		return nil, err
	}
	holders, err := r.withAccounts(ctx, slices.DeleteFunc(links, func(l link) bool { return l.user == self || l.deleted }))
	if err != nil {
		return nil, err
	}
	for _, h := range holders {
		// Without IDs, a new account must not replace one that an admin has deactivated.
		if !h.account.Inactive || !h.link.deactivated && (u.ExternalID == "" || h.link.sent.ExternalID == "") {
			return nil, errTaken("user_name", "another user has this user name; update that user, or choose another name")
		}
		leavers = append(leavers, h.link)
	}
	links, err = linksBy(ctx, r, `external_id`, u.ExternalID)
	if slices.ContainsFunc(links, func(l link) bool { return l.user != self }) {
		return nil, errTaken("external_id", "another user has or had this external ID; send an ID that is never reused")
	}
	return leavers, err
}

// DeleteUser deactivates an account and removes it from the source's groups. Afterwards the user is NotFound.
func (s *Service) DeleteUser(ctx context.Context, p topology.Place, id topology.UserID) error {
	defer s.lists.Invalidate(p)
	_, err := s.changeUser(ctx, p, func(ctx context.Context, pl planner) (userChange, error) {
		old, err := pl.user(ctx, id)
		if err != nil {
			return userChange{}, err
		}
		c, err := pl.planDelete(ctx, old)
		return c, cmp.Or(err, c.refusal)
	})
	return err
}
