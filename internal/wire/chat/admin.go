package chat

import (
	"strings"
	"unicode/utf8"

	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// OriginRunesMax is the maximum length of an origin (external ID). Slack IDs are about ten
	// characters each.
	OriginRunesMax = 200
	// EmailRunesMax is the maximum length of an email address: a 64-character local part, an @ and
	// a 255-character host.
	EmailRunesMax = 320
)

// NewUser describes a user for an admin to add.
type NewUser struct {
	Name        string `json:"name" minLength:"1" maxLength:"80" doc:"unique in the workspace; no leading or trailing spaces"`
	DisplayName string `json:"display_name,omitempty" maxLength:"80"`
	Admin       bool   `json:"admin,omitempty"`
	Owner       bool   `json:"owner,omitempty" doc:"implies admin; only an owner or a service token can set it"`
	Guest       bool   `json:"guest,omitempty" doc:"a guest does not join the default channels"`
	Bot         bool   `json:"bot,omitempty" doc:"a bot cannot sign in or have another role than member"`
	Inactive    bool   `json:"inactive,omitempty" doc:"create the user deactivated"`
	Title       string `json:"title,omitempty" maxLength:"100"`
	Pronouns    string `json:"pronouns,omitempty" maxLength:"40"`
	Phone       string `json:"phone,omitempty" maxLength:"40"`
	TimeZone    string `json:"time_zone,omitempty" maxLength:"64" doc:"IANA time zone name; an unknown name is ignored"`

	// Origin is the user's ID in an external system. If it is set, users are not matched by name:
	// an existing user with the same name is treated as a different person, and the new user gets
	// another name.
	Origin string          `json:"origin,omitempty" maxLength:"200" doc:"external user ID in the form slack:TEAM/USER; matches the user in later requests regardless of name"`
	Email  string          `json:"email,omitempty" maxLength:"320" doc:"with origin: links the origin to the only user with this email address, unless that user is already linked to another account of the same TEAM"`
	UserID topology.UserID `json:"user_id,omitempty" doc:"existing user to link the origin to; requires origin"`

	EmailConfirmed bool `json:"email_confirmed,omitempty" doc:"the address needs no confirmation by the user; only a service token can set it"`

	Exported ExportedUser `json:"exported,omitzero" doc:"with origin: describes a user whose origin ends in a user name"`
}

// ExportedUser describes a user of a source that can give a user name to another person later.
type ExportedUser struct {
	ByName     bool   `json:"by_name,omitempty"`
	LDAPID     string `json:"ldap_id,omitempty" maxLength:"200" doc:"ID or login name in an LDAP directory"`
	ProviderID string `json:"provider_id,omitempty" maxLength:"200" doc:"ID at an identity provider"`
	Outside    bool   `json:"outside,omitempty" doc:"the user is inactive only because of belonging to another team, whose import activates the account"`
	Separate   bool   `json:"separate,omitempty" doc:"create a new user instead of matching an address, or a name that may have been reused"`
}

// UncertainMatch is an existing user who may or may not be an imported one.
type UncertainMatch struct {
	Kind string `json:"kind" doc:"the kinds of a directory doubt, former_person, or reused_name if nothing was stored for the user"`
	User User   `json:"user"`
}

// DoubtReusedName is the UncertainMatch.Kind for the account of an earlier import.
const DoubtReusedName = "reused_name"

// CheckOrigin validates Origin, Email and UserID.
func (u NewUser) CheckOrigin() error {
	if u.Origin != "" {
		if err := checkOrigin(u.Origin, "slack:TEAM/USER"); err != nil {
			return err
		}
	}
	if utf8.RuneCountInString(u.Email) > EmailRunesMax {
		return problem.Field("email", "must have at most %d characters", EmailRunesMax)
	}
	if u.UserID != "" && u.Origin == "" {
		return problem.Field("user_id", "requires origin; it selects the existing user to link the origin to")
	}
	return rejectNUL("email", u.Email)
}

// CheckChannelOrigin validates a channel's origin (external ID).
func CheckChannelOrigin(origin string) error { return checkOrigin(origin, "slack:TEAM/CHANNEL") }

func checkOrigin(origin, form string) error {
	if utf8.RuneCountInString(origin) > OriginRunesMax {
		return problem.Field("origin", "must have at most %d characters", OriginRunesMax)
	}
	if i := strings.LastIndexByte(origin, '/'); i < 1 || i == len(origin)-1 || strings.TrimSpace(origin) != origin {
		return problem.Field("origin", "must have the form %s", form)
	}
	return rejectNUL("origin", origin)
}

// PutUsersRequest is the body of POST /api/v1/admin/users.
type PutUsersRequest struct {
	Users  []NewUser `json:"users" minItems:"1" maxItems:"1000" doc:"users to add; an entry without an origin returns the existing user if the name is taken"`
	DryRun bool      `json:"dry_run,omitempty" doc:"preview the result without making changes; users that would be added have no ID"`

	OtherTeams []string `json:"other_teams,omitempty" maxItems:"1000" doc:"origins of the same server's other teams, such as mattermost:TEAM, in which a user name means the same user"`
}

// LookRequest is the body of POST /api/v1/admin/channels/{id}/look.
type LookRequest struct {
	Why string `json:"why" minLength:"1" maxLength:"250" doc:"reason for the access, visible to the channel's members"`
}

// Look is a record of audited admin access: a period in which an admin may read a private channel
// without being a member.
type Look struct {
	UserID topology.UserID `json:"user_id" doc:"the admin's user ID; empty for a service token"`
	Since  Timestamp       `json:"since" format:"date-time"`
	Until  Timestamp       `json:"until" format:"date-time"`
	Why    string          `json:"why"`
}

// LooksResponse is the response to GET /api/v1/channels/{id}/looks.
type LooksResponse struct {
	Looks []Look `json:"looks"`
}

// StandingRequest is the body of POST /api/v1/admin/users/{id}/standing, which changes a user's
// account status.
type StandingRequest struct {
	Standing string `json:"standing" enum:"deactivate,restore,sign_out" doc:"deactivate blocks sign-in; restore allows it again, with a new token; sign_out revokes all tokens issued so far"`
}

// Outcomes of a NewUser.
const (
	UserFound  = "found"  // matched by name or origin
	UserJoined = "joined" // matched by email or user ID, and now linked to the origin
	UserAdded  = "added"
)

// PutUsersResponse lists the users and their outcomes in request order.
type PutUsersResponse struct {
	Users    []User   `json:"users"`
	Outcomes []string `json:"outcomes" doc:"outcome for each user: found, joined (origin linked to an existing user) or added"`

	SameEmail map[string]User `json:"same_email,omitempty" doc:"by origin: another user who already has the email address that the request gives to this one"`

	Uncertain map[string]UncertainMatch `json:"uncertain,omitempty" doc:"by origin"`
	Activated []string                  `json:"activated,omitempty" doc:"origins of the users who were inactive because they belong to another team"`
}

// AdminChannelRequest is the body of POST /api/v1/admin/channels. It creates a channel on behalf of
// other users or, with ImportDigest, a hidden channel for an import to fill.
type AdminChannelRequest struct {
	Name         string            `json:"name" minLength:"1" maxLength:"80"`
	Topic        string            `json:"topic,omitempty" maxLength:"250"`
	Private      bool              `json:"private,omitempty"`
	CreatedTS    *Timestamp        `json:"created_ts,omitempty" format:"date-time" doc:"creation time, for imports only; defaults to now"`
	Members      []topology.UserID `json:"members,omitempty" maxItems:"1000" nullable:"true" doc:"initial members; not allowed for an import"`
	ImportDigest string            `json:"import_digest,omitempty" doc:"digest of the import file; a request with the same digest returns the same channel"`
	Origin       string            `json:"origin,omitempty" maxLength:"200" doc:"external channel ID in the form slack:TEAM/CHANNEL; for imports only"`

	TakeOver topology.ChannelID `json:"take_over,omitempty" doc:"with import_digest and origin: use this public channel, which must never have had a message, instead of creating one; it stays visible and keeps its ID, members and settings"`
}

// AdminChannel is a channel with its import status.
type AdminChannel struct {
	Channel
	Importing    bool   `json:"importing"`
	ImportDigest string `json:"import_digest,omitempty"`
	Imported     uint64 `json:"imported" doc:"number of messages imported so far, while the import is in progress"`
	Origin       string `json:"origin,omitempty"`
	// For a visible channel, the following fields determine whether an import may append to it.
	Rev    topology.Rev `json:"rev" doc:"the channel's current revision"`
	Seq    topology.Seq `json:"seq" doc:"number of top-level messages"`
	Posted bool         `json:"posted" doc:"whether the channel has any messages that were not imported"`

	ExpiredTS *Timestamp `json:"expired_ts,omitempty" format:"date-time" doc:"time of the newest message that retention has removed; an import cannot add messages up to this time"`
}

// ImportsPage is a page of imported channels, sorted by name.
type ImportsPage struct {
	Channels []AdminChannel `json:"channels"`
	Next     string         `json:"next,omitempty"`
	HasMore  bool           `json:"has_more"`
}

// ImportMessage is a message to import. Messages must be in chronological order.
type ImportMessage struct {
	UserID  topology.UserID `json:"user_id"`
	TS      Timestamp       `json:"ts" format:"date-time"`
	Text    string          `json:"text"`
	RootSeq topology.Seq    `json:"root_seq,omitempty" doc:"seq of the thread's root message; 0 for a top-level message"`

	EditedTS  *Timestamp       `json:"edited_ts,omitempty" format:"date-time" doc:"marks the message as edited at this time"`
	PinnedBy  topology.UserID  `json:"pinned_by,omitempty"`
	Reactions []ImportReaction `json:"reactions,omitempty" maxItems:"50"`
	Broadcast bool             `json:"broadcast,omitempty" doc:"also show the reply in the channel; the copy takes the next seq and the microsecond after ts"`

	FileIDs []topology.FileID `json:"file_ids,omitempty" maxItems:"10" doc:"completed uploads of the caller to attach; the text may then be empty"`
	Rich    *Rich             `json:"rich,omitempty" doc:"a bot's blocks and attachments; text must have their words, for search and for clients that do not render them"`
}

// ImportReaction lists the users who reacted to an imported message with one emoji.
type ImportReaction struct {
	Name    string            `json:"name" doc:"emoji name"`
	UserIDs []topology.UserID `json:"user_ids" maxItems:"2000"`
}

// FinishDMImportRequest is the body of POST /api/v1/admin/channels/{id}/import/finish_dm.
type FinishDMImportRequest struct {
	UserIDs []topology.UserID `json:"user_ids" minItems:"1" maxItems:"9" doc:"all members of the conversation"`
	OpenFor []topology.UserID `json:"open_for,omitempty" maxItems:"9" doc:"members for whom the conversation starts open, unless they already have another"`
}

// SlackIDsMax limits the IDs in one request for SlackIDs.
const SlackIDsMax = 200

// SlackIDs is the response to GET /api/v1/slack_ids?ids=. It maps the IDs that imported users and
// channels had in Slack to those in the workspace, and omits what the caller may not see.
type SlackIDs struct {
	Users    map[string]topology.UserID      `json:"users"`
	Channels map[string][]topology.ChannelID `json:"channels" doc:"the channel for new posts, followed by those that later imports added"`
}

// ImportRequest is the body of POST /api/v1/admin/channels/{id}/import.
type ImportRequest struct {
	From uint64 `json:"from" doc:"number of messages imported before this batch; a mismatch returns a conflict"`
	// AtRev replaces From when appending to a channel that is already visible but contains only
	// imported messages.
	AtRev    topology.Rev    `json:"at_rev,omitempty" doc:"expected revision of the channel; a mismatch returns a conflict"`
	Messages []ImportMessage `json:"messages" minItems:"1" maxItems:"2000"`
}

// ImportResponse reports the progress of a channel import.
type ImportResponse struct {
	Imported uint64       `json:"imported" doc:"total number of messages imported; with at_rev, the number in this batch"`
	Rev      topology.Rev `json:"rev" doc:"the channel's revision after this batch"`

	SkippedPins int `json:"skipped_pins,omitempty" doc:"number of messages in this batch that were imported unpinned because the channel has reached its pin limit"`
}
