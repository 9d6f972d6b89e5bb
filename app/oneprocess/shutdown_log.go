package oneprocess

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// shutdownFilter is a log handler that drops records below error level during shutdown, when
// components would otherwise warn about peers that have already stopped.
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
