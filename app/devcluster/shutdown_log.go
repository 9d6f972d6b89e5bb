package devcluster

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// shutdownFilter is a log that takes errors only once the cluster stops: parts that stop
// complain about those that have, and nobody needs to know.
type shutdownFilter struct {
	slog.Handler
	stopping *atomic.Bool
}

// Enabled implements slog.Handler.
func (h shutdownFilter) Enabled(ctx context.Context, l slog.Level) bool {
	return (l >= slog.LevelError || !h.stopping.Load()) && h.Handler.Enabled(ctx, l)
}

// WithAttrs implements slog.Handler.
func (h shutdownFilter) WithAttrs(as []slog.Attr) slog.Handler {
	return shutdownFilter{h.Handler.WithAttrs(as), h.stopping}
}

// WithGroup implements slog.Handler.
func (h shutdownFilter) WithGroup(name string) slog.Handler {
	return shutdownFilter{h.Handler.WithGroup(name), h.stopping}
}
