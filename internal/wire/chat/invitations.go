package chat

import (
	"time"

	"parley/internal/topology"
)

// Limits of invitations.
const (
	InvitationLife      = 7 * 24 * time.Hour
	InvitationLifeMax   = 30 * 24 * time.Hour
	InvitationEmailsMax = 500
)

// States of an invitation.
const (
	InvitationPending = "pending"
	InvitationUsed    = "used"
	InvitationExpired = "expired"
	InvitationRevoked = "revoked"
)

// Delivery states of an invitation's email.
const (
	MailQueued = "queued"
	MailSent   = "sent"
	MailFailed = "failed"
)

// Reasons for which an address gets no invitation.
const (
	SkipMember      = "already_member"
	SkipDeactivated = "deactivated"
	SkipNotGuest    = "not_guest"       // a guest invitation would claim an account with more access
	SkipNeedsOwner  = "needs_owner"     // the address belongs to an imported admin or owner
	SkipInvited     = "already_invited" // a member cannot replace another user's invitation
)

// InvitationRequest creates one invitation for each email address, or one link if Emails is empty.
// An invitation for an address replaces any pending one. The routes need an admin, or an owner for
// the roles admin and owner. If Permissions.Invite allows it, members can manage their own:
//
//	POST   /api/v1/admin/invitations                         InvitationRequest → 201 CreatedInvitations
//	GET    /api/v1/admin/invitations?all=&after=&limit=      → InvitationPage, newest first; only pending ones unless all=true
//	POST   /api/v1/admin/invitations/{invitation_id}/resend  → Invitation with a new token and expiry; the old link stops working
//	DELETE /api/v1/admin/invitations/{invitation_id}         → 204
type InvitationRequest struct {
	Emails     string               `json:"emails,omitempty" doc:"up to 500 addresses as pasted: separated by commas, semicolons, spaces or lines, with or without names"`
	Role       Role                 `json:"role,omitempty" enum:"owner,admin,member,guest" doc:"defaults to member"`
	ChannelIDs []topology.ChannelID `json:"channel_ids,omitempty" maxItems:"100" doc:"channels that the user joins; a guest needs at least one"`
	Reusable   bool                 `json:"reusable,omitempty" doc:"any number of users can join with the link until it expires; only for members and guests"`
	TTLSeconds int64                `json:"ttl_s,omitempty" doc:"seconds until expiry; defaults to 7 days, at most 30 days"`
}

// Invitation is an invitation as admins see it.
type Invitation struct {
	ID         string               `json:"id"`
	State      string               `json:"state" enum:"pending,used,expired,revoked"`
	Email      string               `json:"email,omitempty" doc:"empty for a link that anyone can use"`
	Role       Role                 `json:"role" enum:"owner,admin,member,guest"`
	ChannelIDs []topology.ChannelID `json:"channel_ids,omitempty"`
	Reusable   bool                 `json:"reusable"`
	Uses       int                  `json:"uses"`
	UserID     topology.UserID      `json:"user_id,omitempty" doc:"the existing account that the invitation claims; it keeps its role"`
	Mail       string               `json:"mail,omitempty" enum:"queued,sent,failed" doc:"empty if no email is sent; the admin then passes the link on"`
	CreatedBy  topology.UserID      `json:"created_by,omitempty" doc:"empty for a service token"`
	CreatedTS  Timestamp            `json:"created_ts" format:"date-time"`
	ExpiresTS  Timestamp            `json:"expires_ts" format:"date-time"`
	Token      string               `json:"token,omitempty" doc:"returned only by create and resend, and to a member only if email is empty; append it to an edge's URL and /#invite="`
	URL        string               `json:"url,omitempty" doc:"set with token if the cell knows its public URL"`
}

// SkippedEmail is an address for which no invitation was created.
type SkippedEmail struct {
	Email  string `json:"email"`
	Reason string `json:"reason" enum:"already_member,deactivated,needs_owner,not_guest,already_invited"`
}

// CreatedInvitations is the response to an InvitationRequest.
type CreatedInvitations struct {
	Invitations []Invitation   `json:"invitations"`
	Skipped     []SkippedEmail `json:"skipped,omitempty"`
}

// InviteAllRequest is the body of POST /api/v1/admin/invitations/never_signed_in, which invites one
// page of the users who have never signed in.
type InviteAllRequest struct {
	After string `json:"after,omitempty" doc:"the next field of the previous response"`
}

// InviteAllResponse is the response to an InviteAllRequest.
type InviteAllResponse struct {
	CreatedInvitations
	Pending      int      `json:"pending" doc:"number of users who keep the pending invitation that they already have"`
	WithoutEmail []string `json:"without_email,omitempty" doc:"names of the users who have no valid email address"`
	Next         string   `json:"next,omitempty"`
}

// InvitationPage is a page of invitations.
type InvitationPage struct {
	Invitations []Invitation `json:"invitations"`
	Next        string       `json:"next,omitempty"`
	HasMore     bool         `json:"has_more"`
}

// InvitationPreview is an invitation as its recipient sees it. An unknown token results in 404.
// Unless State is pending, only Workspace is set.
type InvitationPreview struct {
	Workspace   SessionWorkspace `json:"workspace"`
	State       string           `json:"state" enum:"pending,used,expired,revoked"`
	Email       string           `json:"email,omitempty" doc:"if empty, the user enters an address"`
	Role        Role             `json:"role,omitempty"`
	InvitedBy   string           `json:"invited_by,omitempty" doc:"display name"`
	Name        string           `json:"name,omitempty" doc:"set if the invitation claims an existing account, which keeps its names"`
	DisplayName string           `json:"display_name,omitempty"`
}

// AcceptInvitation creates or claims an account with a password. An invitation that is not pending
// results in 409, and so does an email address or a name that is taken, with its field.
type AcceptInvitation struct {
	Token       string `json:"token"`
	Email       string `json:"email,omitempty" maxLength:"320" doc:"required unless the invitation has an address"`
	Name        string `json:"name,omitempty" maxLength:"80" doc:"user name for mentions; defaults to one derived from the email address"`
	DisplayName string `json:"display_name,omitempty" maxLength:"80"`
	Password    string `json:"password"`
}
