// Package problem defines the errors that cross API boundaries. Each has a kind, a message that is
// safe to show to users, and a cause for the log. The code that detects an error chooses its kind,
// and each boundary maps kinds in one place (HTTP status, socket error, exit code).
package problem

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// Kind classifies an error by how the caller should handle it. Kinds are sent over the wire by
// name, so they may be added but never changed or removed.
type Kind string

// Error kinds and their HTTP statuses.
const (
	Internal    Kind = "internal"     // 500: server error
	Invalid     Kind = "invalid"      // 400: the client must fix the request
	Unauthentic Kind = "unauthentic"  // 401: no valid token
	Denied      Kind = "denied"       // 403: the token is valid but lacks permission
	NotFound    Kind = "not_found"    // 404: does not exist, or is hidden from the caller
	Conflict    Kind = "conflict"     // 409: conflicts with the current state; read it again
	TooLarge    Kind = "too_large"    // 413
	Exhausted   Kind = "exhausted"    // 429: retry after RetryAfter
	Moved       Kind = "moved"        // 421: another cell owns the workspace
	Unavailable Kind = "unavailable"  // 503: not applied; safe to retry
	Unknown     Kind = "unknown"      // 503: may have been applied; retry with the same idempotency key
	Fenced      Kind = "fenced"       // cell-internal: the shard has a newer owner
	NotOwner    Kind = "not_owner"    // cell-internal: retry at the shard's owner
	Full        Kind = "full"         // 507: the disk is nearly full
	Unsupported Kind = "unsupported"  // 501: unsupported version or feature
	Precond     Kind = "precondition" // 412: the expected version is not the current one
	Method      Kind = "method"       // 405: method not allowed for this path
	MediaType   Kind = "media_type"   // 415: unsupported content type
)

var statuses = map[Kind]int{ //nolint:gochecknoglobals // a constant table
	Invalid: http.StatusBadRequest, Unauthentic: http.StatusUnauthorized, Denied: http.StatusForbidden,
	NotFound: http.StatusNotFound, Conflict: http.StatusConflict, TooLarge: http.StatusRequestEntityTooLarge,
	Exhausted: http.StatusTooManyRequests, Moved: http.StatusMisdirectedRequest,
	Unavailable: http.StatusServiceUnavailable, Unknown: http.StatusServiceUnavailable,
	Method: http.StatusMethodNotAllowed, MediaType: http.StatusUnsupportedMediaType, Full: http.StatusInsufficientStorage, Unsupported: http.StatusNotImplemented, Precond: http.StatusPreconditionFailed,
}

// Status returns the kind's HTTP status, or 500 for a kind that should not reach clients.
func (k Kind) Status() int {
	if s, ok := statuses[k]; ok {
		return s
	}
	return http.StatusInternalServerError
}

// KindForStatus returns the kind for an HTTP status, or Internal if there is none.
func KindForStatus(status int) Kind {
	if status == http.StatusServiceUnavailable {
		return Unavailable
	}
	for k, s := range statuses {
		if s == status {
			return k
		}
	}
	return Internal
}

// Error is an error with a kind. Msg is shown to users and names the field and
// the fix; Cause is for the log only.
type Error struct {
	Kind       Kind
	Msg        string
	Field      string        // the invalid field, if any
	RetryAfter time.Duration // for Exhausted, Unavailable and Unknown; 0 = unspecified
	Cause      error
}

// Error returns the message for logs, which includes the cause.
func (e *Error) Error() string {
	s := string(e.Kind) + ": " + e.Msg
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// New returns an error of kind k. The message must be safe to show to users.
func New(k Kind, format string, args ...any) *Error {
	return &Error{Kind: k, Msg: fmt.Sprintf(format, args...)}
}

// Field returns an Invalid error for one request field.
func Field(field, format string, args ...any) *Error {
	return &Error{Kind: Invalid, Field: field, Msg: field + ": " + fmt.Sprintf(format, args...)}
}

// Wrap is like New, with a cause that appears only in logs.
func Wrap(cause error, k Kind, format string, args ...any) *Error {
	return &Error{Kind: k, Msg: fmt.Sprintf(format, args...), Cause: cause}
}

// KindOf returns the kind of the outermost Error in err's chain. If there is none, it returns
// Unavailable for a context error and Internal otherwise.
func KindOf(err error) Kind {
	switch e, ok := errors.AsType[*Error](err); {
	case ok:
		return e.Kind
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return Unavailable
	default:
		return Internal
	}
}

// Is reports whether err is of kind k.
func Is(err error, k Kind) bool { return err != nil && KindOf(err) == k }

// Show returns a message for err that is safe to show to users.
func Show(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Msg
	}
	if KindOf(err) == Unavailable {
		return "the request timed out; try again"
	}
	return "internal error"
}
