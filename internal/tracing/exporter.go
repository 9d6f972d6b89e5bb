package tracing

import (
	"context"
	"log/slog"
	"sync"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// loggingExporter says in the log that spans don't arrive, once in a while. What is lost is lost.
type loggingExporter struct {
	sdktrace.SpanExporter
	log *slog.Logger

	mu         sync.Mutex
	lastLogged time.Time
	dropped    int
}

// ExportSpans implements sdktrace.SpanExporter.
func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	err := e.SpanExporter.ExportSpans(ctx, spans)
	if err == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dropped += len(spans)
	if time.Since(e.lastLogged) >= failureLogInterval {
		e.log.Warn("traces don't reach their collector; nothing else waits for it", "spans", e.dropped, "err", err)
		e.lastLogged, e.dropped = time.Now(), 0
	}
	return nil
}
