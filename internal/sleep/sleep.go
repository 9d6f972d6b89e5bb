// Package sleep provides a cancelable sleep.
package sleep

import (
	"context"
	"time"
)

// For sleeps for d. It returns ctx.Err() if ctx is done first.
func For(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
