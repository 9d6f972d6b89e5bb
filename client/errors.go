package client

import (
	"errors"
	"time"

	"parley/internal/problem"
)

// Error is the type of the errors that a server reports.
type Error = problem.Error

// ErrorKind classifies an error by how the caller should handle it.
type ErrorKind = problem.Kind

// The kinds of errors that a client can receive.
const (
	ErrorInternal        = problem.Internal    // a server error
	ErrorInvalid         = problem.Invalid     // the request must be corrected
	ErrorUnauthenticated = problem.Unauthentic // the token is missing, expired or revoked
	ErrorDenied          = problem.Denied      // the user lacks permission
	ErrorNotFound        = problem.NotFound    // the object does not exist or is hidden from the user
	ErrorConflict        = problem.Conflict    // the request conflicts with the current state
	ErrorTooLarge        = problem.TooLarge
	ErrorRateLimited     = problem.Exhausted
	ErrorUnavailable     = problem.Unavailable // the request was not applied and can be retried
	ErrorUnknownOutcome  = problem.Unknown     // the request may have been applied
	ErrorStorageFull     = problem.Full
	ErrorUnsupported     = problem.Unsupported
)

// KindOf returns the kind of err.
func KindOf(err error) ErrorKind { return problem.KindOf(err) }

// RetryAfter returns the delay that the server asked for when it reported err, or 0 if it gave none.
func RetryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.RetryAfter
	}
	return 0
}
