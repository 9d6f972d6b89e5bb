package tracing

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"parley/internal/problem"
)

// Header is where HTTP carries what Parent gives.
const Header = "Traceparent"

// Span is one step of something that is traced.
type Span struct {
	tracer *Tracer
	span   trace.Span
}

// Child begins a step within this one.
func (s *Span) Child(name string) *Span {
	if s == nil {
		return nil
	}
	return s.tracer.startSpan(s.span.SpanContext(), name)
}

// Past tells of a step within this one that is over.
func (s *Span) Past(name string, from, to time.Time, attrs ...Fact) {
	if s != nil {
		s.tracer.recordSpan(s.span.SpanContext(), name, from, to, nil, attrs)
	}
}

// Parent is what another process needs to go on with the trace, as a traceparent header; ""
// if there is none.
func (s *Span) Parent() string {
	if s == nil {
		return ""
	}
	return formatTraceparent(s.span.SpanContext())
}

func formatTraceparent(c trace.SpanContext) string {
	return "00-" + c.TraceID().String() + "-" + c.SpanID().String() + "-" + c.TraceFlags().String()
}

// Note adds facts.
func (s *Span) Note(attrs ...Fact) {
	if s != nil {
		s.span.SetAttributes(attrs...)
	}
}

// End ends the step, with what went wrong in it.
func (s *Span) End(err error) {
	if s == nil {
		return
	}
	setError(s.span, err)
	s.span.End()
}

func setError(s trace.Span, err error) {
	if err != nil {
		s.SetStatus(codes.Error, string(problem.KindOf(err))) // its text may have what a person typed
	}
}

// Fact is something that is known of a step.
type Fact = attribute.KeyValue

// Text is a fact in words.
func Text[T ~string](key string, value T) Fact { return attribute.String("parley."+key, string(value)) }

// Number is a fact in numbers.
func Number[T ~int | ~int64 | ~uint64](key string, value T) Fact {
	return attribute.Int64("parley."+key, int64(value))
}

func (t *Tracer) recordSpan(parent trace.SpanContext, name string, from, to time.Time, err error, attrs []Fact) {
	s := t.startSpan(parent, name, trace.WithTimestamp(from), trace.WithAttributes(attrs...))
	setError(s.span, err)
	s.span.End(trace.WithTimestamp(to))
}
