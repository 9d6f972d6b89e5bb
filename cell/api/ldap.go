package api

import (
	"parley/cell/internal/ldapapi"
	"parley/cell/internal/provision"
	"parley/internal/outbound"
)

// LDAP signs users in through their workspace's LDAP server, and synchronizes them while its Run method is running.
type LDAP = ldapapi.Service

// NewLDAP returns a value for Deps.LDAP, and makes d.Accounts use it. The dialer must refuse the addresses that a
// workspace's owner may not choose.
func NewLDAP(d Deps, dialer outbound.Dialer) *LDAP {
	users := provision.New(provision.LDAP, provision.Deps{Cache: d.Roles, Accounts: d.Accounts, Roster: d.Roster, Bus: d.Bus})
	s := ldapapi.New(ldapapi.Deps{Directory: d.Roles, Provision: users, Dialer: dialer, Jobs: d.Jobs, Now: d.Now, Log: d.Log})
	d.Accounts.UseLDAP(s)
	return s
}
