package chat

import (
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// LinkLife is the default TTL of a sign-in link.
	LinkLife = 24 * time.Hour
	// LinkLifeMax is the maximum TTL of a sign-in link.
	LinkLifeMax = 30 * 24 * time.Hour
	// KeyLife is the TTL of a session key.
	KeyLife = time.Hour
	// DeviceRunesMax is the maximum length of a session's device name.
	DeviceRunesMax = 200
)

// LinkRequest is the body of POST /api/v1/links.
type LinkRequest struct {
	TTLSeconds int64 `json:"ttl_s,omitempty" doc:"seconds until the link expires; defaults to one day, at most 30 days"`
}

// Life validates and returns the requested TTL, or the default if none was given.
func (r LinkRequest) Life() (time.Duration, error) {
	if r.TTLSeconds == 0 {
		return LinkLife, nil
	}
	if r.TTLSeconds < 1 || r.TTLSeconds > int64(LinkLifeMax/time.Second) {
		return 0, problem.Field("ttl_s", "must be 1 to %d (30 days)", int64(LinkLifeMax/time.Second))
	}
	return time.Duration(r.TTLSeconds) * time.Second, nil
}

// LinkResponse is the response to POST /api/v1/links. The sign-in URL is an edge's URL followed by
// "/#in=" and Link.
type LinkResponse struct {
	Link      string    `json:"link"`
	ExpiresTS Timestamp `json:"expires_ts" format:"date-time"`
}

// LinkFragment separates the edge's URL from the link in a sign-in URL. URL fragments are never
// sent to a server, so merely fetching the URL cannot redeem the link.
const LinkFragment = "/#in="

// LinkLookRequest is the body of POST /api/v1/links/look, which previews a sign-in link.
type LinkLookRequest struct {
	Link string `json:"link"`
}

// LinkLook is the preview of a sign-in link: its workspace, user and expiry.
type LinkLook struct {
	Workspace SessionWorkspace `json:"workspace"`
	User      SessionUser      `json:"user"`
	ExpiresTS Timestamp        `json:"expires_ts" format:"date-time"`
}

// SessionWorkspace is a workspace as the sign-in page shows it.
type SessionWorkspace struct {
	ID   topology.WorkspaceID `json:"id"`
	Slug string               `json:"slug"`
	Name string               `json:"name"`

	Icon     string `json:"icon,omitempty" doc:"the emoji or letters that an admin has chosen for the workspace"`
	CallsOff bool   `json:"calls_off,omitempty" doc:"true if the workspace has no link template for calls"`
}

// SessionUser is the user of a sign-in link or session.
type SessionUser struct {
	ID          topology.UserID `json:"id"`
	Name        string          `json:"name"`
	DisplayName string          `json:"display_name"`
	Admin       bool            `json:"admin"`
	Owner       bool            `json:"owner,omitempty"`
	Guest       bool            `json:"guest,omitempty"`
	Bot         bool            `json:"bot,omitempty"`
}

// SessionRequest is the body of POST /api/v1/sessions.
type SessionRequest struct {
	Link   string `json:"link"`
	Device string `json:"device,omitempty" doc:"name of this browser in the session list; up to 200 characters"`
}

// Session is a user's sign-in session in one browser.
type Session struct {
	ID        string           `json:"id"`
	Workspace SessionWorkspace `json:"workspace"`
	User      SessionUser      `json:"user"`
	Device    string           `json:"device"`
	CreatedTS Timestamp        `json:"created_ts" format:"date-time"`
	SeenTS    Timestamp        `json:"seen_ts" format:"date-time" doc:"time of last use, accurate to an hour"`
	ExpiresTS Timestamp        `json:"expires_ts" format:"date-time" doc:"expiry time; using the session extends it"`
	Here      bool             `json:"here" doc:"true if this session made the request or its cookie was sent with the request"`
	Away      bool             `json:"away,omitempty" doc:"true if the workspace is unavailable, in which case only the IDs are set; retry later"`
}

// SessionsResponse is the response to GET /api/v1/sessions.
type SessionsResponse struct {
	Sessions []Session `json:"sessions"`
}

// KeyResponse is the response to POST /api/v1/sessions/{id}/keys.
type KeyResponse struct {
	Key       string    `json:"key"`
	ExpiresTS Timestamp `json:"expires_ts" format:"date-time"`
}
