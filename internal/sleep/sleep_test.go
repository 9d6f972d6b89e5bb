package sleep_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/sleep"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if err := sleep.For(ctx, 40*time.Second); err != nil || time.Since(began) != 40*time.Second {
			t.Errorf("after %s", time.Since(began))
		}
		if err := sleep.For(ctx, 40*time.Second); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Minute {
			t.Errorf("ended after %s", time.Since(began))
		}
		if sleep.For(ctx, 0) == nil {
			t.Error("For returned nil for an expired context")
		}
		if sleep.For(t.Context(), -time.Second) != nil {
			t.Error("For returned an error for a negative duration")
		}
	})
}
