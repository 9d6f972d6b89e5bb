package problem

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"net/http"
	"strconv"
)

// Document is an RFC 9457 problem document, with Parley's extensions kind,
// field and outcome.
type Document struct {
	Type    string `json:"type" doc:"urn:parley:problem: followed by the kind"`
	Title   string `json:"title" doc:"the HTTP status text"`
	Status  int    `json:"status" doc:"the HTTP status code"`
	Detail  string `json:"detail,omitempty" doc:"what went wrong and how to fix it"`
	Kind    Kind   `json:"kind" doc:"stable, machine-readable error kind"`
	Field   string `json:"field,omitempty" doc:"the request field that caused the error"`
	Outcome string `json:"outcome,omitempty" enum:"not_done,unknown" doc:"for status 503: not_done if the change was not applied, unknown if it may have been"`
}

// DocumentOf returns the problem document for err.
func DocumentOf(err error) Document {
	k := KindOf(err)
	d := Document{
		Type: "urn:parley:problem:" + string(k), Title: http.StatusText(k.Status()), Status: k.Status(),
		Detail: Show(err), Kind: k,
	}
	if e, ok := errors.AsType[*Error](err); ok {
		d.Field = e.Field
	}
	switch k {
	case Unavailable:
		d.Outcome = "not_done"
	case Unknown:
		d.Outcome = "unknown"
	default: // other kinds imply the outcome
	}
	return d
}

// Error implements error, so that the client library can return a Document.
func (d *Document) Error() string { return string(d.Kind) + ": " + d.Detail }

// GetStatus returns the HTTP status. It is used by huma.
func (d *Document) GetStatus() int { return d.Status }

// ContentType returns the media type of problem documents. It is used by huma.
func (d *Document) ContentType(string) string { return "application/problem+json" }

// Write writes the HTTP error response for err.
func Write(w http.ResponseWriter, err error) {
	d := DocumentOf(err)
	w.Header().Set("Content-Type", d.ContentType(""))
	maps.Copy(w.Header(), Headers(err))
	w.WriteHeader(d.Status)
	_ = json.NewEncoder(w).Encode(d) // the client may have disconnected
}

// Headers returns the HTTP headers of an error response, whatever its body format: Retry-After (in
// seconds, rounded up) if err or its status calls for one, and WWW-Authenticate for a 401 (RFC
// 9110, 11.6.1).
func Headers(err error) http.Header {
	h := http.Header{}
	if s := RetryAfterSeconds(err); s > 0 {
		h.Set("Retry-After", strconv.Itoa(s))
	}
	if KindOf(err).Status() == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="parley"`)
	}
	return h
}

// RetryAfterSeconds returns the Retry-After value for err, or 0 to omit the header.
func RetryAfterSeconds(err error) int {
	var e *Error
	if errors.As(err, &e) && e.RetryAfter > 0 {
		return int(math.Ceil(e.RetryAfter.Seconds()))
	}
	if s := KindOf(err).Status(); s == http.StatusServiceUnavailable || s == http.StatusTooManyRequests {
		return 1
	}
	return 0
}
