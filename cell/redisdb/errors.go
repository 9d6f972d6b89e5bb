package redisdb

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"parley/internal/problem"
)

// retryAfter is when a caller may try again what Redis did not do.
const retryAfter = time.Second

// notApplied reports whether err says that the command was not done: the server
// answered so, or was never reached.
func notApplied(err error) bool {
	if _, isReply := errors.AsType[redis.Error](err); isReply {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" || errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrClosed)
}

// writeError maps an error of a write: it is Unknown where it may have been done.
func writeError(err error) error {
	switch {
	case err == nil:
		return nil
	case notApplied(err):
		return unavailable(err)
	default:
		return withRetryAfter(problem.Wrap(err, problem.Unknown, "Redis has not answered: the change may have been made"))
	}
}

// unavailable maps an error of a read, or of a write that was not done.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return withRetryAfter(problem.Wrap(err, problem.Unavailable, "Redis can't be reached or refuses"))
}

func withRetryAfter(e *problem.Error) error {
	e.RetryAfter = retryAfter
	return e
}

// contextError reports whether ctx has, which is no fault of the server's.
func contextError(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return problem.Wrap(err, problem.Unavailable, "the request took too long; try again")
	}
	return nil
}
