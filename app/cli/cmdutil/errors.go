package cmdutil

import (
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"parley/internal/operator"
	"parley/internal/problem"
)

// Exit codes. Scripts depend on them.
const (
	ExitOK          = 0
	ExitFailure     = 1 // the command failed or a health check found a problem
	ExitUsage       = 2 // invalid flag or argument
	ExitNotFound    = 3
	ExitConflict    = 4 // the object already exists or a precondition failed
	ExitUnavailable = 5 // no server responded; retry later
)

// UsageError reports an invalid command line.
type UsageError struct{ msg string }

func (e UsageError) Error() string { return e.msg }

// Usagef returns a UsageError with a formatted message.
func Usagef(format string, args ...any) error { return UsageError{fmt.Sprintf(format, args...)} }

// ExitCode returns the process exit code for the result of a command.
func ExitCode(err error) int {
	var u UsageError
	var own interface{ ExitCode() int }
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &u):
		return ExitUsage
	case errors.As(err, &own):
		return own.ExitCode()
	}
	switch operator.KindOf(err) {
	case problem.NotFound:
		return ExitNotFound
	case problem.Conflict, problem.Precond:
		return ExitConflict
	case problem.Unavailable, problem.Unknown:
		return ExitUnavailable
	case problem.Invalid:
		return ExitUsage
	default:
		return ExitFailure
	}
}

// FormatError returns the user-facing message of err. It keeps what outer errors add to the message of their cause.
func FormatError(err error) string {
	switch e := err.(type) { //nolint:errorlint // each level of the chain is formatted in turn
	case *connect.Error:
		return formatCall(e)
	case *problem.Error: // Msg describes the cause, which is only for logs
		if id := operator.RequestOf(e); id != "" && !strings.Contains(e.Msg, id) {
			return e.Msg + "\nrequest " + id
		}
		return e.Msg
	case interface{ Unwrap() []error }:
		return formatCauses(err, e.Unwrap()...)
	case interface{ Unwrap() error }:
		return formatCauses(err, e.Unwrap())
	default:
		return err.Error()
	}
}

// formatCauses returns the text of err, with that of each cause replaced by its user-facing message.
func formatCauses(err error, causes ...error) string {
	var b strings.Builder
	rest := err.Error()
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		if before, after, found := strings.Cut(rest, cause.Error()); found {
			b.WriteString(before + FormatError(cause))
			rest = after
		}
	}
	return b.String() + rest
}

func formatCall(call *connect.Error) string {
	switch id := operator.RequestOf(call); {
	case operator.Silent(call):
		return "cannot reach any control plane node: " + call.Message()
	case id != "":
		return call.Message() + "\nrequest " + id
	case call.Code() == connect.CodeUnimplemented: // no handler ran, so the control plane lacks the RPC
		return "the control plane's version does not support this command; upgrade it first: " + call.Message()
	default:
		return call.Message()
	}
}

// UnhealthyError reports that a health check ran successfully and found a problem.
type UnhealthyError string

// Error implements error.
func (u UnhealthyError) Error() string { return string(u) }

// ExitCode returns the process exit code.
func (UnhealthyError) ExitCode() int { return ExitFailure }

// StatusRowsMax limits the workspaces and the problems that are printed without -o json.
const StatusRowsMax = 20

// SummarizeProblems returns an UnhealthyError that lists the problems, or nil if there are none.
func SummarizeProblems(problems []string) error {
	switch n := len(problems); {
	case n == 0:
		return nil
	case n == 1:
		return UnhealthyError(problems[0])
	case n > StatusRowsMax:
		return UnhealthyError(fmt.Sprintf("%d problems:\n  %s\n  and %d more; use -o json to list them", n, strings.Join(problems[:StatusRowsMax], "\n  "), n-StatusRowsMax))
	default:
		return UnhealthyError(fmt.Sprintf("%d problems:\n  %s", n, strings.Join(problems, "\n  ")))
	}
}
