package provision

import (
	"cmp"
	"context"
	"slices"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// CreateUser creates an account, links the one that has the user's address, or returns a deleted user with the same external
// ID to their account. Here and in the other methods, a Conflict with a Field is a uniqueness violation.
func (s *Service) CreateUser(ctx context.Context, p topology.Place, u User) (UserRecord, error) {
	if err := u.check(); err != nil {
		return UserRecord{}, err
	}
	return s.changeUser(ctx, p, func(ctx context.Context, pl planner) (userChange, error) {
		found, err := pl.byExternalID(ctx, u.ExternalID)
		if err != nil {
			return userChange{}, err
		}
		old := found[u.ExternalID]
		if !old.link.deleted {
			old = linked{}
		}
		if err := pl.checkUnique(ctx, old.link.user, u); err != nil {
			return userChange{}, err
		}
		c, err := pl.planEntry(ctx, old, u)
		return c, cmp.Or(err, c.refusal)
	})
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
		if err := cmp.Or(u.check(), pl.checkUnique(ctx, id, u)); err != nil {
			return userChange{}, err
		}
		if old.link.user == "" {
			a, err := pl.Account(ctx, id)
			if err == nil {
				err = pl.checkLinkable(ctx, a, old.link.address, u.Active)
			}
			if err != nil {
				return userChange{}, err
			}
		}
		c, err := pl.planUpdate(ctx, old, u)
		return c, cmp.Or(err, c.refusal)
	})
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
	c, err := read(ctx, s, p, func(ctx context.Context, r reader) (userChange, error) { return plan(ctx, planner{reader: r}) })
	// A repeated deactivation takes the lock too, and so waits for the standby, which may not have confirmed the first.
	if err == nil && (c.action() != "" || !c.active) {
		err = s.write(ctx, p, func(w *writer) (err error) {
			if c, err = plan(ctx, planner{reader: w.reader}); err != nil {
				return err
			}
			return w.apply(ctx, &c)
		})
	}
	if err != nil {
		return UserRecord{}, err
	}
	return linked{c.link, directory.User{ID: c.link.user, Inactive: !c.active}}.record(), nil
}

// checkUnique returns Conflict if a user other than self has the name or the external ID of u.
func (r reader) checkUnique(ctx context.Context, self topology.UserID, u User) error {
	links, err := linksBy(ctx, r, `folded`, markup.Fold(u.UserName))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(links, func(l link) bool { return l.user != self && !l.deleted }) {
		return errTaken("user_name", "another user has this user name; update that user, or choose another name")
	}
	links, err = linksBy(ctx, r, `external_id`, u.ExternalID)
	if slices.ContainsFunc(links, func(l link) bool { return l.user != self }) {
		return errTaken("external_id", "another user has or had this external ID; send an ID that is never reused")
	}
	return err
}

// DeleteUser deactivates an account and removes it from the source's groups. Afterwards the user is NotFound.
func (s *Service) DeleteUser(ctx context.Context, p topology.Place, id topology.UserID) error {
	return s.write(ctx, p, func(w *writer) error {
		old, err := w.user(ctx, id)
		if err != nil {
			return err
		}
		c, err := planner{reader: w.reader}.planDelete(ctx, old)
		if err := cmp.Or(err, c.refusal); err != nil {
			return err
		}
		groups, err := w.groups(ctx, hasMember, id)
		if err != nil {
			return err
		}
		for _, g := range groups {
			if _, err := w.tx.PutUserGroup(ctx, g.ID, chat.UserGroupRequest{RemoveUserIDs: []topology.UserID{id}}); err != nil {
				return err
			}
		}
		return w.apply(ctx, &c)
	})
}

// Unlink removes a user's link, if there is one, and ends the user's sessions if the link was a credential. The caller must be an owner,
// because another entry can then get the account.
func (s *Service) Unlink(ctx context.Context, p topology.Place, id topology.UserID) error {
	return s.write(ctx, p, func(w *writer) error {
		if _, err := w.Account(ctx, id); err != nil {
			return err
		}
		if n, err := w.tx.Exec(ctx, `DELETE FROM provisioned_users`+inWorkspace+` AND person = $3 AND source = $4`, id, s.source); err != nil || n == 0 {
			return err
		}
		if err := w.tx.Audit(ctx, w.auditEntry("provisioning.unlink", id)); err != nil || !s.source.authenticates() {
			return err
		}
		return w.tx.Accounts(func(t *directory.AccountTx) error { return t.EndSessions(ctx, id, "", w.tx.Now()) })
	})
}

// UnlinkAll removes the links of all users and groups, which otherwise stay as they are. The caller must be an owner. After
// an error, a second call removes the rest.
func (s *Service) UnlinkAll(ctx context.Context, p topology.Place) error {
	const ofSource = inWorkspace + ` AND source = $3`
	for done := false; !done; {
		err := s.write(ctx, p, func(w *writer) error {
			us, err := column[topology.UserID](ctx, w.reader, `SELECT person FROM provisioned_users`+ofSource+` ORDER BY person LIMIT $4`, s.source, readBatchSize)
			if err != nil {
				return err
			}
			if done = len(us) == 0; !done {
				_, err := w.tx.Exec(ctx, `DELETE FROM provisioned_users`+ofSource+` AND person <= $4`, s.source, us[len(us)-1])
				return err
			}
			if _, err := w.tx.Exec(ctx, `DELETE FROM provisioned_groups`+ofSource, s.source); err != nil {
				return err
			}
			return w.tx.Audit(ctx, w.auditEntry("provisioning.unlink_all", ""))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
