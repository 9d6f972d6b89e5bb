package diagnostics

import (
	"context"
	"fmt"
	"io"
	"runtime/pprof"
	"time"

	"parley/internal/sleep"
)

// profiles returns the Go profiles. They consist of function names and counts. A goroutine dump (debug=2) is not among them,
// because it shows the values of arguments.
func profiles(cpu time.Duration) Files {
	lookup := func(name string, debug int) WriteFunc {
		return func(_ context.Context, w io.Writer) error { return pprof.Lookup(name).WriteTo(w, debug) }
	}
	out := Files{"goroutines.txt": lookup("goroutine", 1), "heap.pprof": lookup("heap", 0)}
	if cpu > 0 {
		out["cpu.pprof"] = func(ctx context.Context, w io.Writer) error {
			if err := pprof.StartCPUProfile(w); err != nil {
				return fmt.Errorf("cannot start the profile: %w", err)
			}
			defer pprof.StopCPUProfile()
			return sleep.For(ctx, cpu)
		}
	}
	return out
}
