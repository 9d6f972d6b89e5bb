package chat

import (
	"cmp"
	"time"
)

// PermissionLevel states who may perform an action. Admins and owners always may.
type PermissionLevel string

// Permission levels. Each includes the users of those that follow it. Bots count as members.
const (
	AllowEveryone PermissionLevel = "everyone" // includes guests
	AllowMembers  PermissionLevel = "members"
	AllowCreator  PermissionLevel = "creator" // the member who created the channel
	AllowAdmins   PermissionLevel = "admins"
)

// Allows reports whether the level includes a user with a role. An unknown level includes only admins.
func (l PermissionLevel) Allows(role Role, isCreator bool) bool {
	if l == AllowEveryone || role == RoleAdmin || role == RoleOwner {
		return true
	}
	return role == RoleMember && (l == AllowMembers || l == AllowCreator && isCreator)
}

// NoEditLimit as EditWindowSeconds allows edits at any time.
const NoEditLimit = -1

// EditWindowField is the field of the Denied error for an edit after the edit window.
const EditWindowField = "message_id"

// Permissions holds a workspace's rules for who may do what.
type Permissions struct {
	CreatePublicChannels  PermissionLevel `json:"create_public_channels"`
	CreatePrivateChannels PermissionLevel `json:"create_private_channels"`
	ArchiveChannels       PermissionLevel `json:"archive_channels"`
	ChangeTopics          PermissionLevel `json:"change_topics"`
	NotifyEveryone        PermissionLevel `json:"notify_everyone"`
	Invite                PermissionLevel `json:"invite"`
	ManageEmoji           PermissionLevel `json:"manage_emoji"`
	ManageGroups          PermissionLevel `json:"manage_groups"`
	EditWindowSeconds     int64           `json:"edit_window_s" doc:"-1 means no limit, and 0 that messages cannot be edited"`
}

// TypePermissionsChanged is the type of a PermissionsChangedEvent.
const TypePermissionsChanged = "permissions_changed"

// PermissionsChangedEvent carries a workspace's new permissions. It is not replayed after a reconnect.
type PermissionsChangedEvent struct {
	Type        string      `json:"type" enum:"permissions_changed"`
	Permissions Permissions `json:"permissions"`
}

// PermissionsRequest changes the permissions that it contains.
type PermissionsRequest struct {
	CreatePublicChannels  PermissionLevel `json:"create_public_channels,omitempty" enum:"members,admins"`
	CreatePrivateChannels PermissionLevel `json:"create_private_channels,omitempty" enum:"members,admins"`
	ArchiveChannels       PermissionLevel `json:"archive_channels,omitempty" enum:"members,creator,admins" doc:"also applies to unarchiving"`
	ChangeTopics          PermissionLevel `json:"change_topics,omitempty" enum:"members,creator,admins" doc:"also applies to the purpose and the bookmarks"`
	NotifyEveryone        PermissionLevel `json:"notify_everyone,omitempty" enum:"everyone,members,admins" doc:"who may use @channel, @here and @everyone in a channel; everyone includes guests"`
	Invite                PermissionLevel `json:"invite,omitempty" enum:"members,admins" doc:"a change to admins revokes the pending invitations that members created"`
	ManageEmoji           PermissionLevel `json:"manage_emoji,omitempty" enum:"members,admins" doc:"who may add custom emoji and delete their own"`
	ManageGroups          PermissionLevel `json:"manage_groups,omitempty" enum:"members,admins"`
	EditWindowSeconds     *int64          `json:"edit_window_s,omitempty" minimum:"-1" maximum:"31536000" doc:"seconds after posting during which a message can be edited; -1 means no limit"`
}

// DefaultPermissions returns the permissions of a workspace whose admins have changed none.
func DefaultPermissions() Permissions {
	return Permissions{
		CreatePublicChannels: AllowMembers, CreatePrivateChannels: AllowMembers, ArchiveChannels: AllowMembers, ChangeTopics: AllowMembers,
		NotifyEveryone: AllowEveryone, Invite: AllowAdmins, ManageEmoji: AllowMembers, ManageGroups: AllowAdmins, EditWindowSeconds: NoEditLimit,
	}
}

// With returns p with the changes in r.
func (p Permissions) With(r PermissionsRequest) Permissions {
	return Permissions{
		CreatePublicChannels:  cmp.Or(r.CreatePublicChannels, p.CreatePublicChannels),
		CreatePrivateChannels: cmp.Or(r.CreatePrivateChannels, p.CreatePrivateChannels),
		ArchiveChannels:       cmp.Or(r.ArchiveChannels, p.ArchiveChannels),
		ChangeTopics:          cmp.Or(r.ChangeTopics, p.ChangeTopics),
		NotifyEveryone:        cmp.Or(r.NotifyEveryone, p.NotifyEveryone),
		Invite:                cmp.Or(r.Invite, p.Invite),
		ManageEmoji:           cmp.Or(r.ManageEmoji, p.ManageEmoji),
		ManageGroups:          cmp.Or(r.ManageGroups, p.ManageGroups),
		EditWindowSeconds:     *cmp.Or(r.EditWindowSeconds, &p.EditWindowSeconds),
	}
}

// AllowsEdit reports whether a message of the given age can be edited.
func (p Permissions) AllowsEdit(age time.Duration) bool {
	return p.EditWindowSeconds < 0 || max(age.Seconds(), 0) < float64(p.EditWindowSeconds)
}
