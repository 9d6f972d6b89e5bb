package chat

import (
	"strings"
	"unicode/utf8"

	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// OriginRunesMax bounds an origin: Slack's ids have some ten characters each.
	OriginRunesMax = 200
	// EmailRunesMax is the longest address that mail knows: 64 characters, an @, a host's 255.
	EmailRunesMax = 320
)

// NewUser is a person to be added by an admin.
type NewUser struct {
	Name        string `json:"name" minLength:"1" maxLength:"80" doc:"without spaces around; unique in the workspace"`
	DisplayName string `json:"display_name,omitempty" maxLength:"80"`
	Admin       bool   `json:"admin,omitempty"`

	// Origin says who the person is elsewhere. With it the name proves nothing: who has
	// the name already is somebody else, and the new person gets another one.
	Origin string          `json:"origin,omitempty" maxLength:"200" doc:"who the person is where they come from, as slack:TEAM/USER; finds them again whatever their name"`
	Email  string          `json:"email,omitempty" maxLength:"320" doc:"with an origin, joins the one person who has this address, unless somebody else of the same TEAM is that person"`
	UserID topology.UserID `json:"user_id,omitempty" doc:"with an origin only: joins this person"`
}

// CheckOrigin says whether what the person is known by elsewhere can be taken.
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
		return problem.Field("user_id", "says who somebody with an origin is; give the origin, too")
	}
	return rejectNUL("email", u.Email)
}

// CheckChannelOrigin says whether a channel can come from there.
func CheckChannelOrigin(origin string) error { return checkOrigin(origin, "slack:TEAM/CHANNEL") }

func checkOrigin(origin, form string) error {
	if utf8.RuneCountInString(origin) > OriginRunesMax {
		return problem.Field("origin", "must have at most %d characters", OriginRunesMax)
	}
	if i := strings.LastIndexByte(origin, '/'); i < 1 || i == len(origin)-1 || strings.TrimSpace(origin) != origin {
		return problem.Field("origin", "must be like %s", form)
	}
	return rejectNUL("origin", origin)
}

// PutUsersRequest is the body of POST /api/v1/admin/users.
type PutUsersRequest struct {
	Users  []NewUser `json:"users" minItems:"1" maxItems:"1000" doc:"a name that exists gives the user who has it, unless there is an origin"`
	DryRun bool      `json:"dry_run,omitempty" doc:"changes nothing; who would be added has no id"`
}

// LookRequest is the body of POST /api/v1/admin/channels/{id}/look.
type LookRequest struct {
	Why string `json:"why" minLength:"1" maxLength:"250" doc:"the channel's members can read it"`
}

// Look is an admin who may read a private channel without being in it.
type Look struct {
	UserID topology.UserID `json:"user_id" doc:"empty for a tool"`
	Since  Timestamp       `json:"since" format:"date-time"`
	Until  Timestamp       `json:"until" format:"date-time"`
	Why    string          `json:"why"`
}

// LooksResponse answers GET /api/v1/channels/{id}/looks.
type LooksResponse struct {
	Looks []Look `json:"looks"`
}

// StandingRequest is the body of POST /api/v1/admin/users/{id}/standing.
type StandingRequest struct {
	Standing string `json:"standing" enum:"deactivate,restore,sign_out" doc:"deactivate: can't come in; restore: can again, with a new token; sign_out: tokens that were made before are refused"`
}

// Outcomes of a NewUser.
const (
	UserFound  = "found"  // by name, or by origin
	UserJoined = "joined" // by address or id: the origin is theirs from now on
	UserAdded  = "added"
)

// PutUsersResponse has the users, and how they were come by, in the order of the request.
type PutUsersResponse struct {
	Users    []User   `json:"users"`
	Outcomes []string `json:"outcomes" doc:"of each user: found, joined or added"`
}

// AdminChannelRequest is the body of POST /api/v1/admin/channels: a channel
// created for others, or, with ImportDigest, one that an import fills before
// anybody sees it.
type AdminChannelRequest struct {
	Name         string            `json:"name" minLength:"1" maxLength:"80"`
	Topic        string            `json:"topic,omitempty" maxLength:"250"`
	Private      bool              `json:"private,omitempty"`
	CreatedTS    *Timestamp        `json:"created_ts,omitempty" format:"date-time" doc:"imports only; default now"`
	Members      []topology.UserID `json:"members,omitempty" maxItems:"1000" nullable:"true" doc:"not with an import"`
	ImportDigest string            `json:"import_digest,omitempty" doc:"names the file; the same digest finds the channel again"`
	Origin       string            `json:"origin,omitempty" maxLength:"200" doc:"imports only: which channel it is where it comes from, as slack:TEAM/CHANNEL"`
}

// AdminChannel is a channel as imports see it.
type AdminChannel struct {
	Channel
	Importing    bool   `json:"importing"`
	ImportDigest string `json:"import_digest,omitempty"`
	Imported     uint64 `json:"imported" doc:"of a channel that is being imported: messages imported so far"`
	Origin       string `json:"origin,omitempty"`
	// Of a channel that people see, these say whether an import may go on there.
	Rev    topology.Rev `json:"rev" doc:"where the channel is"`
	Seq    topology.Seq `json:"seq" doc:"how many top-level messages it has"`
	Posted bool         `json:"posted" doc:"whether anybody has posted there, other than by an import"`
}

// ImportsPage is a page of the channels that imports made, by name.
type ImportsPage struct {
	Channels []AdminChannel `json:"channels"`
	Next     string         `json:"next,omitempty"`
}

// ImportMessage is one message of an import, in order of time.
type ImportMessage struct {
	UserID  topology.UserID `json:"user_id"`
	TS      Timestamp       `json:"ts" format:"date-time"`
	Text    string          `json:"text"`
	RootSeq topology.Seq    `json:"root_seq,omitempty" doc:"the seq of the message replied to; 0 = top-level"`
}

// ImportRequest is the body of POST /api/v1/admin/channels/{id}/import.
type ImportRequest struct {
	From uint64 `json:"from" doc:"messages imported before this batch; another number is a conflict"`
	// AtRev is for a channel that people see already, in which nobody has posted: From
	// doesn't count there.
	AtRev    topology.Rev    `json:"at_rev,omitempty" doc:"the channel's rev; another one is a conflict"`
	Messages []ImportMessage `json:"messages" minItems:"1" maxItems:"2000"`
}

// ImportResponse says how many messages of the channel are in.
type ImportResponse struct {
	Imported uint64       `json:"imported" doc:"messages that are in; with at_rev, those of this batch"`
	Rev      topology.Rev `json:"rev" doc:"the channel's, with this batch"`
}
