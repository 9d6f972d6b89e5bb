package provision

import (
	"cmp"
	"context"
	"slices"

	"parley/cell/directory"
	"parley/cell/directory/identity"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// planner decides what an entry changes. It only reads.
type planner struct {
	reader

	leaving     map[topology.UserID]bool // users whom earlier changes of the same plan deactivate
	readdressed map[topology.UserID]bool // users whose address they replace or remove
}

// userChange is the planned change of one user.
type userChange struct {
	old linked // the account is the zero value if it must be created

	link    link
	active  bool // the account's status afterwards
	inUse   bool // the account is being linked, and a user has signed in to it
	address addressChange
	role    chat.Role // the new role of an existing account; empty if it stays
	// These give the role of a new account.
	guest, assumedGuest bool
	// unlinked means that the account is only deactivated. An address does not prove that it is a disabled entry's.
	unlinked bool
	namesake topology.UserID // a leaver who gives up the account's name
	released []link          // of the leavers who give up the entry's user name
	doubts   []chat.DirectoryDoubt

	// These explain a part that is left out. A refusal fails a SCIM request, and a warning only appears in a report.
	refusal, warning error
	// failure fails a SCIM request after the change has been stored.
	failure error
}

type addressChange int

const (
	keepAddress addressChange = iota
	confirmAddress
	replaceAddress // or remove it, if the link has none
)

// action returns the most significant effect of c, or "" if it has none.
func (c *userChange) action() Action {
	switch {
	case c.link.user == "":
		return ""
	case c.old.account.ID == "":
		return ActionCreate
	case !c.active && !c.old.account.Inactive:
		return ActionDeactivate
	case c.active && c.old.account.Inactive:
		return ActionReactivate
	case c.unlinked:
	case c.old.link.user == "":
		return ActionLink
	case c.link != c.old.link, c.role != "":
		return ActionUpdate
	}
	return ""
}

// planEntry plans an entry whose external ID has the link old, if any.
func (p planner) planEntry(ctx context.Context, old linked, u User) (userChange, error) {
	if old.link.user != "" {
		return p.planUpdate(ctx, old, u)
	}
	if err := p.checkNotErased(ctx, u); err != nil {
		return userChange{}, err
	}
	m, err := p.match(ctx, u, p.evidenceOf(u), "")
	if err != nil {
		return userChange{}, err
	}
	if !u.Active && (m.Doubt == identity.Taken || m.Doubt != "" && m.account.Inactive) { // the entry concerns no active account
		m = match{}
	}
	return p.planMatch(ctx, m, u)
}

// planMatch plans to give an entry the account that it matches, or a new one.
func (p planner) planMatch(ctx context.Context, m match, u User) (userChange, error) {
	switch {
	case m.Doubt == identity.Former && p.source.authenticates():
		c := userChange{old: linked{account: m.account.User}, link: link{user: m.Account}, unlinked: true}
		err := p.planStatus(ctx, &c)
		return c, err
	case m.Doubt != "" && m.Doubt != identity.Former: // SCIM must respond with the account that it has deactivated
		return userChange{}, p.source.errDoubt(m.Doubt, u, m.account.User)
	}
	importedAsLeaver := m.sameID && m.account.Inactive && m.account.SignedOut == 0
	c, err := p.planUpdate(ctx, linked{link{deactivated: importedAsLeaver}, m.account.User}, u)
	if c.inUse = isInUse(m.account); m.Account == "" {
		c.namesake = m.namesake
	}
	return c, err
}

// planUpdate plans to give an account, or a new one, the values of an entry.
func (p planner) planUpdate(ctx context.Context, old linked, u User) (userChange, error) {
	c := userChange{old: old, link: old.link, active: u.Active}
	l := &c.link
	l.sent, l.user, l.source, l.address, l.deleted = u, old.account.ID, p.source, u.address(), false
	l.sent.Active, l.sent.OtherEmails = false, ""
	l.sent.Guest, l.sent.Member, l.sent.Untyped = false, false, false
	if l.user == "" {
		l.user, l.deactivated = topology.UserID(ids.New(ids.User)), !u.Active
		err := p.planNewRole(ctx, &c, u)
		return c, err
	}
	if err := p.planStatus(ctx, &c); err != nil {
		return c, err
	}
	if err := p.planRole(ctx, &c, u); err != nil {
		return c, err
	}
	err := p.planAddress(ctx, &c)
	return c, err
}

// planDelete plans to deactivate a user whose entry is gone. The link stays, so that only the same external ID gets the
// account back.
func (p planner) planDelete(ctx context.Context, old linked) (userChange, error) {
	c := userChange{old: old, link: old.link}
	err := p.planStatus(ctx, &c)
	if !c.active {
		c.link.user, c.link.source, c.link.deleted, c.link.sent.Attributes = old.account.ID, p.source, true, ""
	}
	return c, err
}

// planStatus resets c.active if the source may not change the account's status.
func (p planner) planStatus(ctx context.Context, c *userChange) (err error) {
	a := c.old.account
	switch {
	case c.active != a.Inactive:
		return nil
	case !c.active:
		err = p.checkNotLastOwner(ctx, a)
	case !c.link.deactivated:
		c.active, c.warning = false, problem.New(problem.Conflict, "%s was not deactivated by this directory, and stays deactivated until an admin restores the account", a.Name)
		return nil
	default:
		err = p.checkAddressFree(ctx, a.ID, c.link.address)
	}
	if problem.Is(err, problem.Conflict) {
		c.active, c.refusal = !a.Inactive, err
		return nil
	}
	c.link.deactivated = !c.active
	return err
}

func (p planner) checkNotLastOwner(ctx context.Context, a directory.User) error {
	if !a.Owner {
		return nil
	}
	owners, err := column[topology.UserID](ctx, p.reader, `SELECT id FROM users`+inWorkspace+` AND owner = 1 AND inactive = 0`)
	if err != nil || slices.ContainsFunc(owners, func(u topology.UserID) bool { return u != a.ID && !p.leaving[u] }) {
		return err
	}
	return problem.Wrap(refusedError{a.ID}, problem.Conflict, "cannot deactivate %s, who is the workspace's last active owner; make another active user an owner first", a.Name)
}

// planAddress decides what happens to the account's address if the entry's has changed.
func (p planner) planAddress(ctx context.Context, c *userChange) error {
	a, address := c.old.account, c.link.address
	if address == c.old.link.address {
		return nil
	}
	current, err := p.Addresses(ctx, a.ID)
	if err != nil {
		return err
	}
	if address == "" {
		c.planAddressRemoval(current)
		return nil
	}
	if slices.ContainsFunc(current, func(a directory.Address) bool { return a.Email == address }) {
		if p.source.authenticates() {
			c.address = confirmAddress
		}
		return nil
	}
	switch err := p.checkAddressFree(ctx, a.ID, address); {
	case err != nil && !problem.Is(err, problem.Conflict):
		return err
	case a.Admin:
		c.warning = problem.New(problem.Conflict, "a directory cannot change the address of the admin %s; an owner can set it to %s", a.Name, address)
	case err == nil:
		c.address = replaceAddress
		return nil
	case c.active: // a conflict must not prevent a deactivation
		c.refusal = cmp.Or(c.refusal, err)
	}
	c.link.address = c.old.link.address // so that the next update tries again
	return nil
}

// planAddressRemoval removes the address that the entry has lost from the account, so that another person can have it.
func (c *userChange) planAddressRemoval(current []directory.Address) {
	a, lost := c.old.account, c.old.link.address
	switch {
	case c.old.link.user == "" || !slices.ContainsFunc(current, func(a directory.Address) bool { return a.Email == lost }):
		return
	case !c.active: // a deactivated account keeps no one from using its address
	case a.Admin:
		c.warning = problem.New(problem.Conflict, "a directory cannot remove the address of the admin %s; an owner can", a.Name)
	default:
		c.address = replaceAddress
		return
	}
	c.link.address = lost // so that the next update tries again
}

// checkAddressFree returns Conflict if an active user other than u has the address.
func (p planner) checkAddressFree(ctx context.Context, u topology.UserID, address string) error {
	holders, err := p.AccountsByEmail(ctx, address)
	for _, h := range holders {
		if h.ID != u && !h.Inactive && !p.leaving[h.ID] && !p.readdressed[h.ID] {
			return errTaken("email", "the user "+h.Name+" already has the address "+address+"; change or remove that user's address first")
		}
	}
	return err
}
