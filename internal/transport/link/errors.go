package link

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

// Reasons that a link closed or could not be established. Every error from this package matches one
// of them with errors.Is. Errors from a closed link also match net.ErrClosed.
var (
	// ErrClosed means that one side closed the link deliberately.
	ErrClosed = errors.New("link closed")
	// ErrOverrun means that the peer stopped reading and a lane's buffer exceeded LaneBytesMax.
	ErrOverrun = errors.New("link lane overrun")
	// ErrDead means that the peer is unreachable or has restarted.
	ErrDead = errors.New("link peer is unreachable")
	// ErrVersion means that the peer uses a different protocol version.
	ErrVersion = errors.New("link version mismatch")
	// ErrProtocol means that the peer violated the protocol.
	ErrProtocol = errors.New("link protocol error")
	// ErrRefused means that a certificate or Hello was rejected.
	ErrRefused = errors.New("link refused")
)

// Error describes why a link closed.
type Error struct {
	Kind   error  // one of the sentinel errors above
	Detail string // description from the side that detected the error
	Remote bool   // the peer closed the link
	Cause  error
}

// Error formats the error for logs.
func (e *Error) Error() string {
	s := e.Kind.Error()
	if e.Remote {
		s += " by the peer"
	}
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap lets errors.Is find the kind, net.ErrClosed and the cause.
func (e *Error) Unwrap() []error {
	if e.Cause == nil {
		return []error{e.Kind, net.ErrClosed}
	}
	return []error{e.Kind, net.ErrClosed, e.Cause}
}

// ShowsWorkingPath reports whether an error of a link or a request shows that the network path works in both directions.
// That holds if the peer has sent it, unless the peer reports that it receives nothing.
func ShowsWorkingPath(err error) bool {
	if e, ok := errors.AsType[*http3.Error](err); ok {
		return e.Remote
	}
	e, ok := errors.AsType[*Error](mapError(err))
	return ok && (e.Remote && !errors.Is(e, ErrDead) || errors.As(err, new(*quic.StatelessResetError)))
}

func errorf(kind error, format string, args ...any) *Error {
	return &Error{Kind: kind, Detail: fmt.Sprintf(format, args...)}
}

// Application error codes for QUIC's CONNECTION_CLOSE. The list is append-only.
const (
	codeClosed   quic.ApplicationErrorCode = 0
	codeVersion  quic.ApplicationErrorCode = 1
	codeProtocol quic.ApplicationErrorCode = 2
	codeRefused  quic.ApplicationErrorCode = 3
	codeOverrun  quic.ApplicationErrorCode = 4
	codeDead     quic.ApplicationErrorCode = 5
)

const tlsFailed = "TLS handshake failed (certificate, role or protocol name)"

// reasonBytesMax keeps a close reason within one packet.
const reasonBytesMax = 400

func codeOf(err error) quic.ApplicationErrorCode {
	switch {
	case errors.Is(err, ErrVersion):
		return codeVersion
	case errors.Is(err, ErrProtocol):
		return codeProtocol
	case errors.Is(err, ErrRefused):
		return codeRefused
	case errors.Is(err, ErrOverrun):
		return codeOverrun
	case errors.Is(err, ErrDead):
		return codeDead
	default:
		return codeClosed
	}
}

func kindOfCode(c quic.ApplicationErrorCode) error {
	switch c {
	case codeVersion:
		return ErrVersion
	case codeProtocol:
		return ErrProtocol
	case codeRefused:
		return ErrRefused
	case codeOverrun:
		return ErrOverrun
	case codeDead:
		return ErrDead
	default:
		return ErrClosed
	}
}

// reasonOf returns the close reason to send to the peer. It omits the cause, which may contain
// internal details.
func reasonOf(err error) string {
	var e *Error
	if !errors.As(err, &e) {
		return ""
	}
	if len(e.Detail) > reasonBytesMax {
		return e.Detail[:reasonBytesMax]
	}
	return e.Detail
}

// mapError converts a quic-go error to an *Error.
func mapError(err error) error {
	var (
		linkErr   *Error
		app       *quic.ApplicationError
		idle      *quic.IdleTimeoutError
		reset     *quic.StatelessResetError
		handshake *quic.HandshakeTimeoutError
		version   *quic.VersionNegotiationError
		transport *quic.TransportError
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &linkErr):
		return linkErr
	case errors.As(err, &app):
		return &Error{Kind: kindOfCode(app.ErrorCode), Detail: app.ErrorMessage, Remote: app.Remote}
	case errors.As(err, &idle):
		return errorf(ErrDead, "no packet received for %s", idleTimeout)
	case errors.As(err, &reset):
		return &Error{Kind: ErrDead, Detail: "the peer has been restarted", Cause: err}
	case errors.As(err, &handshake):
		return errorf(ErrDead, "handshake timed out")
	case errors.As(err, &version):
		return errorf(ErrVersion, "no QUIC version in common")
	case errors.As(err, &transport) && transport.ErrorCode.IsCryptoError():
		return &Error{Kind: ErrRefused, Detail: tlsFailed, Remote: transport.Remote, Cause: err}
	case errors.As(err, &transport):
		return &Error{Kind: ErrProtocol, Remote: transport.Remote, Cause: err}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &Error{Kind: ErrDead, Detail: "connection attempt timed out or was canceled", Cause: err}
	default:
		return &Error{Kind: ErrDead, Cause: err}
	}
}
