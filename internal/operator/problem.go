// Package operator provides a control API client with failover, and functions for interpreting the
// API's errors.
package operator

import (
	"errors"
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"parley/internal/problem"
)

// Response headers of the control API.
const (
	HeaderKind  = "Parley-Kind"
	HeaderField = "Parley-Field"
	// HeaderRequest is set on every response. The node logs and the audit log use the same request
	// ID.
	HeaderRequest = "Parley-Request-Id"
)

// RequestOf returns the request ID of a failed RPC, or "" if no node responded.
func RequestOf(err error) string {
	if e, ok := errors.AsType[*connect.Error](err); ok {
		return e.Meta().Get(HeaderRequest)
	}
	return ""
}

// Code returns the Connect code for an error kind.
func Code(k problem.Kind) connect.Code {
	switch k {
	case problem.Invalid, problem.TooLarge:
		return connect.CodeInvalidArgument
	case problem.Unauthentic:
		return connect.CodeUnauthenticated
	case problem.Denied:
		return connect.CodePermissionDenied
	case problem.NotFound:
		return connect.CodeNotFound
	case problem.Conflict:
		return connect.CodeAlreadyExists
	case problem.Precond:
		return connect.CodeFailedPrecondition
	case problem.Exhausted, problem.Full:
		return connect.CodeResourceExhausted
	case problem.Unavailable, problem.Unknown:
		return connect.CodeUnavailable
	case problem.Unsupported:
		return connect.CodeUnimplemented
	default:
		return connect.CodeInternal
	}
}

// KindOf returns the kind of an RPC error.
func KindOf(err error) problem.Kind {
	var e *connect.Error
	if !errors.As(err, &e) {
		return problem.KindOf(err)
	}
	if k := e.Meta().Get(HeaderKind); k != "" {
		return problem.Kind(k)
	}
	for _, k := range []problem.Kind{
		problem.Invalid, problem.Unauthentic, problem.Denied, problem.NotFound, problem.Conflict, problem.Precond,
		problem.Exhausted, problem.Unavailable, problem.Unsupported,
	} {
		if Code(k) == e.Code() {
			return k
		}
	}
	switch e.Code() {
	case connect.CodeUnknown, connect.CodeCanceled, connect.CodeDeadlineExceeded, connect.CodeAborted, connect.CodeInternal, connect.CodeDataLoss:
		return problem.Unavailable // errors from a node carry a kind, so this is a connection failure or timeout
	default:
		return problem.Internal
	}
}

// Silent reports whether err means that no response was received. The request may still have been
// applied.
func Silent(err error) bool {
	var e *connect.Error
	return errors.As(err, &e) && !connect.IsWireError(e) && e.Meta().Get(HeaderKind) == "" && KindOf(err) == problem.Unavailable
}

// LacksService reports whether a call failed because the server's version does not have the RPC's service. A control node
// passes such a request to the console's files, which refuse the method.
func LacksService(err error) bool {
	e, ok := errors.AsType[*connect.Error](err)
	return ok && (e.Code() == connect.CodeUnimplemented || !connect.IsWireError(err) && strings.Contains(e.Message(), http.StatusText(http.StatusMethodNotAllowed)))
}
