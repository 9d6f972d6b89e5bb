package chat

import "parley/internal/topology"

// SCIMPath follows an edge's URL in the base URL of the SCIM API. The token selects the workspace.
const SCIMPath = "/scim/v2"

// SCIMStatus is the response of GET /api/v1/admin/scim.
type SCIMStatus struct {
	Enabled   bool            `json:"enabled" doc:"the workspace has a valid SCIM token"`
	CreatedTS Timestamp       `json:"created_ts,omitempty" format:"date-time" doc:"when the token was created"`
	CreatedBy topology.UserID `json:"created_by,omitempty" doc:"the owner who created the token; absent for an operator"`
	Users     int             `json:"users" doc:"the number of provisioned users, including deactivated ones"`
	Groups    int             `json:"groups" doc:"the number of provisioned groups"`
}

// SCIMToken is the response of POST /api/v1/admin/scim/token.
type SCIMToken struct {
	Token string `json:"token" doc:"the bearer token for /scim/v2; it cannot be shown again"`
}
