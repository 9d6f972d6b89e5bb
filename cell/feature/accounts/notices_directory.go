package accounts

import (
	"context"

	"parley/cell/directory"
	"parley/internal/topology"
)

// DirectoryLinked tells a user that the company directory can now sign in to the account.
func (s *Service) DirectoryLinked(ctx context.Context, p topology.Place, u topology.UserID) {
	if s != nil {
		s.report(ctx, p, u, nil, "", "Your account was linked to your company's directory, and accepts the password that you have there")
	}
}

// AddressReplaced tells a user's earlier addresses that SCIM or LDAP has replaced them. If the user has lost a confirmed
// address for an unconfirmed one, it also sends a confirmation link.
func (s *Service) AddressReplaced(ctx context.Context, p topology.Place, before []directory.Address, email string) {
	if s == nil || len(before) == 0 {
		return
	}
	s.reportAddressChange(ctx, p, before, email)
	if now, err := s.Address(ctx, p, before[0].User); err == nil && email != "" && before[0].Confirmed && !now.Confirmed {
		s.offerConfirmation(ctx, p, before[0].User, email)
	}
}
