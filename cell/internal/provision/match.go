package provision

import (
	"context"
	"slices"

	"parley/cell/directory"
	"parley/internal/mailaddr"
)

// match returns the account that a new entry gets because of its address, or the zero value if it needs a new account.
func (p planner) match(ctx context.Context, u User) (directory.Account, error) {
	address := u.address()
	candidates, err := p.candidates(ctx, u, address)
	if err != nil || len(candidates) == 0 {
		return directory.Account{}, err
	}
	if len(candidates) > 1 {
		return directory.Account{}, errTaken("email", "several accounts have the address "+address+"; remove it from all but one")
	}
	return candidates[0], p.checkLinkable(ctx, candidates[0], address, u.Active)
}

// candidates returns the unlinked accounts with an address: the active ones, or else the deactivated ones.
func (p planner) candidates(ctx context.Context, u User, address string) ([]directory.Account, error) {
	if address == "" {
		return nil, nil
	}
	holders, err := p.AccountsByEmail(ctx, address)
	if err != nil {
		return nil, err
	}
	var active, inactive []directory.Account
	for _, a := range holders {
		l, err := first(linksBy(ctx, p.reader, `person`, a.ID))
		switch {
		case err != nil:
			return nil, err
		case a.Inactive || p.leaving[a.ID]:
			if l.user == "" { // a reassigned address does not inherit a linked account
				inactive = append(inactive, a)
			}
		case l.user == "", l.deleted && !p.source.authenticates(): // an admin has restored the account since its deletion
			active = append(active, a)
		case u.Active:
			return nil, errTaken("email", "the user "+a.Name+" has the address "+address+" and is linked to another directory entry; change one entry's address")
		}
	}
	if len(active) > 0 {
		return active, nil
	}
	return inactive, nil
}

// checkLinkable returns Conflict unless an address is sufficient evidence that an entry and an account are the same user.
func (p planner) checkLinkable(ctx context.Context, a directory.Account, address string, active bool) error {
	if a.Inactive && active {
		return errTaken("email", "the deactivated user "+a.Name+" has the address "+address+"; restore that user if it is the same person, and otherwise remove the address")
	}
	entered := a.UnverifiedEmail != "" && mailaddr.Normalize(a.UnverifiedEmail) == address
	// A SCIM link is no credential, but a user must not get another's name and groups by entering their address.
	trusted := !entered || !active || a.Owner
	if p.source.authenticates() {
		addresses, err := p.Addresses(ctx, a.ID)
		if err != nil {
			return err
		}
		trusted = !isInUse(a) || !entered && slices.Contains(addresses, directory.Address{User: a.ID, Email: address, Confirmed: true})
	}
	if !trusted {
		return errTaken("email", "the user "+a.Name+" has not confirmed the address "+address+
			"; they can confirm it in their preferences, or an operator can with `parley user email --confirmed`")
	}
	return nil
}

func isInUse(a directory.Account) bool { return a.Password != "" || a.HasSSO || a.HasSessions }
