//go:build !failpoints

package failpoint

import (
	"context"
	"net/http"
	"time"
)

// Enabled reports whether this build supports fault injection.
const Enabled = false

// At evaluates a failpoint, which may block, sleep, kill the process or return an injected error.
// It is a no-op in this build.
func At(context.Context, string, string) error { return nil }

// Hang is like At but ignores deadlines, to simulate an operation that runs late after a long
// process pause.
func Hang(string, string) error { return nil }

// Drop reports whether the caller should drop the message it is about to send.
func Drop(string, string) bool { return false }

// Mutant reports whether the named deliberate bug is enabled.
func Mutant(string) bool { return false }

// Clock returns a component's clock, which is time.Now in this build.
func Clock(string) func() time.Time { return time.Now }

// Crashed reports whether ctx was canceled with ErrCrash.
func Crashed(context.Context) bool { return false }

// Handler returns the HTTP handler that sets and lists failpoints. It is nil in this build.
func Handler() http.Handler { return nil }
