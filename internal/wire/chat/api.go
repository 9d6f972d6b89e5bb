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
	return t.Time().AppendFormat(nil, TimestampLayout), nil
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
}

// EdgesResponse is the response to GET /api/v1/edges.
type EdgesResponse struct {
	Edges []Edge `json:"edges"`
}
