// Package identity decides which existing account belongs to a person whom SCIM, LDAP, single sign-on or an import
// presents for the first time. docs/adr/0038-email-addresses.md has the reasons for its rules:
//
//  1. An ID in the company's directory identifies a person, whatever the status of the account.
//  2. An address identifies a person only if both sides are active, and only if no ID contradicts it.
//     Package mailaddr decides whose it is if several people of one source have it.
//  3. Whatever remains uncertain is left to an admin.
package identity

import (
	"slices"

	"parley/internal/topology"
)

// Claim describes a person for whom a source has no account yet.
type Claim struct {
	Inactive bool // the person is deactivated at the source
	// Credential means that the source could sign in to the account.
	Credential bool
}

// Candidate is an account that has one of the person's addresses or IDs.
type Candidate struct {
	ID       topology.UserID
	Inactive bool

	SameID  bool // the account has the person's directory ID
	OtherID bool // the account has another ID in the same directory, or has the login name but another address
	Taken   bool // the claim's source has linked the account to another person

	Confirmed bool // the user has proved the matching address
	Entered   bool // the user has typed the matching address, and has not proved it
	Owner     bool // the user needs no trick to read another's messages
	InUse     bool // someone has signed in to the account
}

// Doubt is the reason why a candidate may or may not be the person. The values are part of the API.
type Doubt string

// The doubts.
const (
	Several     Doubt = "several_accounts"
	Deactivated Doubt = "deactivated_account" // only the account is deactivated
	Former      Doubt = "former_person"       // the person is deactivated at the source
	Taken       Doubt = "linked_account"
	OtherID     Doubt = "other_id"
	Unconfirmed Doubt = "unconfirmed_address"
)

// Decision is the result of Decide. Without an Account, the person needs a new one. With a Doubt, the person must not get
// the Account.
type Decision struct {
	Account topology.UserID
	Doubt   Doubt
}

// Matched reports whether the person gets the account.
func (d Decision) Matched() bool { return d.Account != "" && d.Doubt == "" }

// Decide chooses among the candidates for a claim.
func Decide(claim Claim, candidates []Candidate) Decision {
	for _, preferred := range []func(Candidate) bool{
		func(c Candidate) bool { return c.SameID && !c.Taken },
		func(c Candidate) bool { return !c.Inactive && c.Confirmed && !c.Entered },
		func(c Candidate) bool { return !c.Inactive && (!c.Entered || c.Owner) },
		func(c Candidate) bool { return !c.Inactive },
		func(c Candidate) bool { return !c.Taken && !c.OtherID }, // a leaver with another ID is another person
	} {
		switch found := slices.DeleteFunc(slices.Clone(candidates), func(c Candidate) bool { return !preferred(c) }); len(found) {
		case 0:
		case 1:
			return Decision{found[0].ID, claim.doubt(found[0])}
		default:
			if found[0].Inactive && !found[0].SameID {
				return Decision{found[0].ID, claim.doubt(found[0])}
			}
			return Decision{found[0].ID, Several}
		}
	}
	return Decision{}
}

func (claim Claim) doubt(c Candidate) Doubt {
	switch {
	case c.Taken:
		return Taken
	case c.SameID:
	case c.OtherID:
		return OtherID
	case claim.Inactive:
		return Former
	case c.Inactive:
		return Deactivated
	case c.Entered && !c.Owner && !claim.Credential:
		return Unconfirmed
	}
	switch {
	case !claim.Credential || !c.InUse || c.Confirmed && !c.Entered:
		return ""
	case claim.Inactive:
		return Former
	default:
		return Unconfirmed
	}
}
