package tracing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// Story is a trace whose ids follow from what it is about: who goes on with it after the one
// who began it has fallen, tells of the same trace.
type Story struct {
	tracer *Tracer
	root   trace.SpanContext
}

// Story gives the trace about something.
func (t *Tracer) Story(key string) *Story {
	if t == nil {
		return nil
	}
	sum := sha256.Sum256([]byte(key))
	return &Story{tracer: t, root: trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(sum[:16]), SpanID: trace.SpanID(sum[16:24]), TraceFlags: trace.FlagsSampled,
	})}
}

// Begin begins a step.
func (s *Story) Begin(name string) *Span {
	if s == nil {
		return nil
	}
	return s.tracer.startSpan(s.root, name)
}

// Past tells of a step that is over.
func (s *Story) Past(name string, from, to time.Time, attrs ...Fact) {
	if s != nil {
		s.tracer.recordSpan(s.root, name, from, to, nil, attrs)
	}
}

// Whole tells of all of it, once, when it is over.
func (s *Story) Whole(name string, from, to time.Time, err error, attrs ...Fact) {
	if s == nil {
		return
	}
	ctx := context.WithValue(context.Background(), rootIDsKey{}, s.root)
	_, span := s.tracer.tracer.Start(ctx, name, trace.WithTimestamp(from), trace.WithAttributes(attrs...))
	setError(span, err)
	span.End(trace.WithTimestamp(to))
}

// rootIDsKey is the key of the ids that a span without a parent is to have.
type rootIDsKey struct{}

// idGenerator makes random ids, but for those that were planned.
type idGenerator struct{}

// NewIDs implements sdktrace.IDGenerator.
func (idGenerator) NewIDs(ctx context.Context) (traceID trace.TraceID, span trace.SpanID) {
	if c, ok := ctx.Value(rootIDsKey{}).(trace.SpanContext); ok {
		return c.TraceID(), c.SpanID()
	}
	_, _ = rand.Read(traceID[:]) // never fails
	_, _ = rand.Read(span[:])
	return traceID, span
}

// NewSpanID implements sdktrace.IDGenerator.
func (idGenerator) NewSpanID(context.Context, trace.TraceID) (span trace.SpanID) {
	_, _ = rand.Read(span[:]) // never fails
	return span
}
