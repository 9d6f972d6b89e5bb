package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"syscall"
	"testing"

	"parley/internal/problem"
)

func TestRoleResult_OnlyInvalidConfigurationExitsWith2(t *testing.T) {
	invalid := func(cause error) error { return problem.Wrap(cause, problem.Invalid, "cannot start") }
	for name, c := range map[string]struct {
		err               error
		stopped, wasReady bool
		want              int
	}{
		"invalid value":          {err: problem.Field("id", "is required"), want: ExitUsage},
		"missing file":           {err: invalid(&fs.PathError{Err: syscall.ENOENT}), want: ExitUsage},
		"invalid port":           {err: invalid(&net.OpError{Err: &net.AddrError{}}), want: ExitUsage},
		"DNS failure":            {err: fmt.Errorf("link: %w", invalid(&net.OpError{Err: &net.DNSError{IsNotFound: true}})), want: ExitUnavailable},
		"stale NFS handle":       {err: invalid(&fs.PathError{Err: syscall.ESTALE}), want: ExitUnavailable},
		"one of several":         {err: errors.Join(invalid(nil), invalid(syscall.ECONNRESET)), want: ExitUnavailable},
		"locked directory":       {err: problem.Wrap(syscall.EAGAIN, problem.Conflict, "locked"), want: ExitConflict},
		"failure while running":  {err: invalid(nil), wasReady: true, want: ExitFailure},
		"stopped during startup": {err: context.Canceled, stopped: true, want: ExitOK},
		"graceful shutdown":      {stopped: true, wasReady: true, want: ExitOK},
	} {
		ctx, stop := context.WithCancel(t.Context())
		if c.stopped {
			stop()
		}
		got := roleResult(ctx, c.err, c.wasReady)
		stop()
		if code := exitCode(got); code != c.want || got != nil && formatError(got) != formatError(c.err) {
			t.Errorf("%s: exit code %d with %v, want %d", name, code, got, c.want)
		}
	}
}
