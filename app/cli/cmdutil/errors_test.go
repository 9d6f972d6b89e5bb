package cmdutil_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"parley/app/cli/cmdutil"
	"parley/internal/problem"
)

func TestFormatError_ExplainsAnUnknownRPC(t *testing.T) {
	t.Parallel()
	got := cmdutil.FormatError(connect.NewError(connect.CodeUnimplemented, errors.New("404 Not Found")))
	if !strings.Contains(got, "upgrade it first") {
		t.Errorf("got %q, want the remedy", got)
	}
}

func TestFormatError_KeepsTheOuterError(t *testing.T) {
	t.Parallel()
	const unreachable = "cannot reach any control plane node: refused"
	silent := connect.NewError(connect.CodeUnavailable, errors.New("refused"))
	for want, err := range map[string]error{
		unreachable:                 silent,
		"machine eu-3 is down":      connect.NewWireError(connect.CodeUnavailable, errors.New("machine eu-3 is down")),
		"start machine eu-3":        problem.Wrap(silent, problem.Unavailable, "start machine eu-3"),
		"move acme: " + unreachable: fmt.Errorf("move acme: %w", silent),
		unreachable + "\nadd --yes": errors.Join(silent, problem.New(problem.Invalid, "add --yes")),
	} {
		if got := cmdutil.FormatError(err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
