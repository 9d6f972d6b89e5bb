// Package chat defines the public chat protocol shared by cell, edge and client: the JSON bodies of
// the HTTP API and the WebSocket events. docs/api/protocol.md describes it for users. The OpenAPI
// document is generated from these types.
package chat

import (
	"time"

	"parley/internal/topology"
)

// Timestamp is a Unix time in microseconds. Its JSON form is RFC 3339 in UTC with exactly six
// decimals, so that the strings sort chronologically.
type Timestamp int64

// TimestampLayout is the JSON form of a Timestamp.
const TimestampLayout = "2006-01-02T15:04:05.000000Z"

// Time returns t as a time.Time in UTC.
func (t Timestamp) Time() time.Time { return time.UnixMicro(int64(t)).UTC() }

// String returns the JSON form without quotes.
func (t Timestamp) String() string { return t.Time().Format(TimestampLayout) }

// MarshalText writes the JSON form.
func (t Timestamp) MarshalText() ([]byte, error) {
	return t.Time().AppendFormat(make([]byte, 0, len(time.RFC3339Nano)), TimestampLayout), nil
}

// UnmarshalText parses any RFC 3339 time.
func (t *Timestamp) UnmarshalText(b []byte) error {
	v, err := time.Parse(time.RFC3339Nano, string(b))
	if err != nil {
		return err
	}
	*t = Timestamp(v.UnixMicro())
	return nil
}

// TicketResponse is the response to POST /api/v1/tickets: a single-use ticket for /connect.
type TicketResponse struct {
	Ticket    string    `json:"ticket"`
	ExpiresTS Timestamp `json:"expires_ts" format:"date-time"`
}

// Edge is an endpoint that clients can connect to.
type Edge struct {
	ID     topology.EdgeID   `json:"id"`
	Region topology.RegionID `json:"region"`
	URL    string            `json:"url"`
	// MachineURL reaches only this edge. Several edges can share a URL.
	MachineURL string `json:"machine_url,omitempty" doc:"a URL that reaches only this edge"`
}

// HeaderMachineURL is in the responses of an edge that has a machine URL, and holds that URL.
const HeaderMachineURL = "Parley-Machine-Url"

// The WebSocket subprotocols with which a browser authenticates. It offers Subprotocol, and SubprotocolBearer
// followed by its token or session key in unpadded base64url.
const (
	Subprotocol       = "parley"
	SubprotocolBearer = "parley.bearer." //nolint:gosec // only a prefix
)

// EdgesResponse is the response to GET /api/v1/edges.
type EdgesResponse struct {
	Edges []Edge `json:"edges"`
}
