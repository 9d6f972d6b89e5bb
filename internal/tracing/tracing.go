// Package tracing tells an OpenTelemetry collector how long the steps of moves and of some
// posts took, across all processes that had a part in them. It is off unless an operator
// names a collector; every method of a nil Tracer, Story or Span does nothing, so that
// nobody has to ask whether it is on.
//
// No name of a person and no text is ever told, only ids of workspaces and channels.
package tracing

import (
	"cmp"
	"context"
	"encoding/hex"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"parley/internal/problem"
)

// Config says where traces go, and who tells of them.
type Config struct {
	// Endpoint is a collector that takes OTLP over HTTP, as http://host:4318. If it is "", the
	// standard variables say whether there is one.
	Endpoint string
	// OneIn is of how many posts one is traced, unless OTEL_TRACES_SAMPLER says something
	// else; 0 traces none.
	OneIn    int
	Service  string // parley-edge, parley-cell or parley-control
	Instance string // which of them
	Env      func(string) string
	Log      *slog.Logger
}

// Bounds of what tracing may take: a collector that is slow or away costs spans, not posts.
const (
	exportTimeout      = 5 * time.Second
	shutdownTimeout    = 3 * time.Second
	failureLogInterval = time.Minute
)

// Tracer makes spans, and sends them on.
type Tracer struct {
	provider  *sdktrace.TracerProvider
	tracer    trace.Tracer
	threshold uint64 // a random number below it has a post traced
}

// Check says what is wrong with an endpoint, or nil.
func Check(endpoint string) error {
	if endpoint == "" {
		return nil
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return problem.New(problem.Invalid, "%q must be the address of an OpenTelemetry collector, as http://host:4318", endpoint)
	}
	return nil
}

// New makes a Tracer; nil if nobody named a collector.
func New(c Config) (*Tracer, error) {
	if err := Check(c.Endpoint); err != nil {
		return nil, err
	}
	if !c.enabled() {
		return nil, nil //nolint:nilnil // a nil Tracer is one that is off
	}
	if p := cmp.Or(c.Env("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), c.Env("OTEL_EXPORTER_OTLP_PROTOCOL")); p != "" && p != "http/protobuf" {
		c.Log.Warn("traces are sent by http/protobuf, whatever OTEL_EXPORTER_OTLP_PROTOCOL says", "protocol", p)
	}
	options := []otlptracehttp.Option{otlptracehttp.WithTimeout(exportTimeout)}
	if c.Endpoint != "" {
		options = append(options, otlptracehttp.WithEndpointURL(tracesURL(c.Endpoint)))
	}
	exporter, err := otlptracehttp.New(context.Background(), options...)
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "traces can't be sent: %v", err)
	}
	res, err := resource.New(context.Background(),
		resource.WithAttributes(attribute.String("service.name", c.Service), attribute.String("service.instance.id", c.Instance)),
		resource.WithFromEnv(), // an operator's word is above ours
	)
	if err != nil {
		c.Log.Warn("not all of OTEL_RESOURCE_ATTRIBUTES can be read", "err", err)
	}
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(&loggingExporter{SpanExporter: exporter, log: c.Log}, sdktrace.WithExportTimeout(exportTimeout)),
		sdktrace.WithResource(res), sdktrace.WithSampler(sdktrace.AlwaysSample()), sdktrace.WithIDGenerator(idGenerator{}),
	)
	c.Log.Info("traces are sent to a collector", "service", c.Service)
	return &Tracer{provider: provider, tracer: provider.Tracer("parley"), threshold: threshold(c.sampleRate())}, nil
}

// enabled reports whether anybody named a collector.
func (c Config) enabled() bool {
	if strings.EqualFold(c.Env("OTEL_SDK_DISABLED"), "true") || c.Env("OTEL_TRACES_EXPORTER") == "none" {
		return false
	}
	return c.Endpoint != "" || c.Env("OTEL_EXPORTER_OTLP_ENDPOINT") != "" || c.Env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") != ""
}

// tracesURL is where a collector takes traces: as with the standard variable, its address has
// no path of its own.
func tracesURL(endpoint string) string {
	const path = "/v1/traces"
	endpoint = strings.TrimRight(endpoint, "/")
	if strings.HasSuffix(endpoint, path) {
		return endpoint
	}
	return endpoint + path
}

// sampleRate is which part of the posts is traced, 0 to 1.
func (c Config) sampleRate() float64 {
	name := strings.TrimPrefix(c.Env("OTEL_TRACES_SAMPLER"), "parentbased_")
	switch name {
	case "always_on":
		return 1
	case "always_off":
		return 0
	case "traceidratio":
		arg := cmp.Or(c.Env("OTEL_TRACES_SAMPLER_ARG"), "1")
		if rate, err := strconv.ParseFloat(arg, 64); err == nil && rate >= 0 && rate <= 1 {
			return rate
		}
		c.Log.Warn("OTEL_TRACES_SAMPLER_ARG is no number from 0 to 1, and is left out", "arg", arg)
	case "":
	default:
		c.Log.Warn("OTEL_TRACES_SAMPLER is none of always_on, always_off and traceidratio, and is left out", "sampler", name)
	}
	if c.OneIn <= 0 {
		return 0
	}
	return 1 / float64(c.OneIn)
}

func threshold(rate float64) uint64 {
	if rate >= 1 {
		return math.MaxUint64
	}
	return uint64(rate * math.MaxUint64)
}

// Run sends what is left when ctx ends. It is the first part of a role to begin, and the last to end.
func (t *Tracer) Run(ctx context.Context, ready func()) error {
	ready()
	<-ctx.Done()
	if t == nil {
		return nil
	}
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	_ = t.provider.Shutdown(shutdownCtx) // telling has said why
	return nil
}

// Post begins the trace of a post, or of one in a few; else it is nil. A client that traces
// by itself has sent a traceparent: its trace then goes on here.
func (t *Tracer) Post(name, traceparent string) *Span {
	if t == nil || rand.Uint64() >= t.threshold {
		return nil
	}
	return t.startSpan(parseTraceparent(traceparent), name)
}

// Join goes on with a trace that another process has begun; nil if traceparent names none that
// is traced.
func (t *Tracer) Join(name, traceparent string) *Span {
	if t == nil || traceparent == "" {
		return nil
	}
	parent := parseTraceparent(traceparent)
	if !parent.IsSampled() {
		return nil
	}
	return t.startSpan(parent, name)
}

func (t *Tracer) startSpan(parent trace.SpanContext, name string, options ...trace.SpanStartOption) *Span {
	ctx := context.Background()
	if parent.IsValid() {
		ctx = trace.ContextWithRemoteSpanContext(ctx, parent)
	}
	_, span := t.tracer.Start(ctx, name, options...)
	return &Span{tracer: t, span: span}
}

// parseTraceparent reads a traceparent header: version, trace, span, flags. What can't be read is none.
func parseTraceparent(traceparent string) trace.SpanContext {
	parts := strings.Split(traceparent, "-")
	if len(traceparent) > 512 || len(parts) < 4 || len(parts[0]) != 2 || parts[0] == "ff" || len(parts[3]) != 2 {
		return trace.SpanContext{}
	}
	traceID, err := trace.TraceIDFromHex(parts[1])
	if err != nil {
		return trace.SpanContext{}
	}
	span, err := trace.SpanIDFromHex(parts[2])
	if err != nil {
		return trace.SpanContext{}
	}
	flags, err := hex.DecodeString(parts[3])
	if err != nil {
		return trace.SpanContext{}
	}
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: traceID, SpanID: span, TraceFlags: trace.TraceFlags(flags[0]), Remote: true})
}
