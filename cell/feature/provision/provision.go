// Package provision keeps a workspace's users and user groups consistent with a company's directory. SCIM changes them one
// at a time, and LDAP synchronizes all of them. Only an owner may configure a source; docs/adr/0038-email-addresses.md has
// the rules for linking accounts and for their addresses.
//
// Every change is audited with the context's actor.
package provision

import (
	"context"
	"time"

	"parley/cell/directory"
	"parley/cell/store/router"
	"parley/internal/cache"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Source is a kind of external directory. The values are stored.
type Source string

// The sources.
const (
	SCIM Source = "scim"
	LDAP Source = "ldap"
)

// authenticates reports whether users sign in through the source, which makes a link a credential.
func (s Source) authenticates() bool { return s == LDAP }

// The limits on what a source sends and reads.
const (
	KeyBytesMax        = 512      // an external ID, a user name or a group name
	AttributesBytesMax = 16 << 10 // the attribute document of a user or a group
	PageMax            = 200      // users or groups in one page
)

// Accounts sends security notices. *accounts.Service implements it.
type Accounts interface {
	AddressReplaced(ctx context.Context, p topology.Place, before []directory.Address, email string)
	DirectoryLinked(ctx context.Context, p topology.Place, u topology.UserID)
}

// Roster announces new members in the default channels.
type Roster interface {
	LogDefaultJoins(ctx context.Context, p topology.Place)
}

// Deps holds the dependencies of a Service. Only Cache is required.
type Deps struct {
	Cache    *directory.Cache
	Accounts Accounts
	Roster   Roster
	Bus      router.Bus // tells users that their groups have changed
}

// Service provisions the users and groups of one source.
type Service struct {
	deps   Deps
	source Source
	lists  *cache.Cache[topology.Place, userList]
}

// New returns the Service for a source.
func New(source Source, d Deps) *Service {
	return &Service{deps: d, source: source, lists: newUserLists()}
}

// User is what a source states about a user. The strings are stored and returned unchanged. The account gets cleaned
// copies when a value changes at the source, so a user's own edits last until then.
type User struct {
	ExternalID  string // unique and case-sensitive; printable text, so encode a binary ID; optional for SCIM
	UserName    string // required; for SCIM, unique in any letter case; the account's name is derived from it once
	Email       string // defaults to UserName if that is an address; the account ignores an invalid one
	OtherEmails string // separated by spaces; they only find an existing account, and are not stored
	DisplayName string
	Title       string
	Active      bool   // in a UserRecord, the account's actual status
	Attributes  string // an opaque UTF-8 document

	// These decide the account's role, and are not stored; see guests.go.
	Guest   bool
	Member  bool // the source states that the user is no guest
	Untyped bool // the source may have guests, but does not say whether this user is one
}

// UserRecord is a stored user.
type UserRecord struct {
	User

	ID                topology.UserID
	Linked            bool      // if false, the source has not written this account yet, and UserName is its address
	Created, Modified time.Time // zero unless Linked
}

// Group is what a source states about a group. The strings are stored and returned unchanged.
type Group struct {
	ExternalID string // unique and case-sensitive; optional for SCIM
	Name       string // required; for SCIM, unique in any letter case; the handle is derived from it once
	Attributes string // an opaque UTF-8 document
}

// GroupRecord is a stored group.
type GroupRecord struct {
	Group

	ID                string // of the user group
	MemberCount       int
	Created, Modified time.Time
}

// MemberChange changes a group's members. IDs that are not those of the source's users are ignored, and a user who is in
// both lists is added.
type MemberChange struct {
	Add, Remove []topology.UserID
	Replace     bool // remove every member who is not in Add
}

// Key is an indexed field.
type Key int

// The keys. Names and addresses match in any letter case.
const (
	ByExternalID Key = iota
	ByName           // User.UserName or Group.Name
	ByEmail          // users only
)

// Snapshot is everything that a source has returned for a synchronization.
type Snapshot struct {
	Users  []User
	Groups []SnapshotGroup // if it is empty, the run deletes no group
	// GroupsRead states that a search for groups succeeded. If it found none, the source's groups lose their members.
	GroupsRead bool
	// Complete states that every search succeeded and none was truncated. Otherwise, and if Users is empty, the run
	// deactivates only the users who are listed as inactive, and removes no group or member.
	Complete bool
	// Truncated states that the search for users failed. The run then only deactivates linked users who are listed as inactive.
	Truncated bool
	// Started is when the first search began. The run skips users whom the source has changed since, as at a sign-in.
	Started time.Time
}

// SnapshotGroup is a group with the external IDs of its direct and nested members.
type SnapshotGroup struct {
	Group

	Members []string
}

// SyncOptions controls a synchronization.
type SyncOptions struct {
	DryRun   bool
	Confirm  string                // the Confirmation of an earlier Report
	Progress func(done, total int) // optional; called after each batch of changes
}

// Action is what a synchronization does with a user or a group.
type Action string

// The actions.
const (
	ActionCreate      Action = "create"
	ActionLink        Action = "link"
	ActionUpdate      Action = "update"
	ActionDeactivate  Action = "deactivate"
	ActionReactivate  Action = "reactivate"
	ActionCreateGroup Action = "create_group"
	ActionUpdateGroup Action = "update_group"
	ActionDeleteGroup Action = "delete_group"
	ActionConflict    Action = "conflict" // all or part of an entry was skipped
)

// ReportItemsMax limits the items of a Report for each action.
const ReportItemsMax = 100

// Item is one change or conflict.
type Item struct {
	Action Action
	Name   string // the user's or group's name at the source
	Detail string // for a conflict, the cause and the remedy; for a group, the members added and removed, as in "+3 -1"
}

// Report describes what a synchronization did, or what it would do if Applied is false.
type Report struct {
	Applied   bool // false for a dry run, and for a run that stopped for confirmation
	Partial   bool // the snapshot was empty or incomplete, so missing users were not deactivated
	Unchanged int  // users
	Counts    map[Action]int
	Items     []Item
	// Confirmation is set if more than a fifth of the source's active users are missing and the run was not confirmed.
	// It is valid only for exactly those users.
	Confirmation string
	// Disabled names the first users whom a run deactivated before it stopped for confirmation. Counts omits them.
	Disabled []string

	Refused        []string // why users were not deactivated
	Doubts         []chat.DirectoryDoubt
	Unmanaged      []string // the names of the first active users whom no source has linked
	UnmanagedCount int
}
