package regions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// slogCore forwards etcd's warnings and errors to slog one level lower, because they concern a
// development server. It drops other messages.
type slogCore struct {
	log    *slog.Logger
	fields []zapcore.Field
}

// newZap returns a logger for the embedded etcd. etcd logs at Fatal or Panic level to terminate the
// process, for example on a full disk. This logger instead calls fatal and exits only the
// goroutine, so that the process can shut down its other components and report the cause.
func newZap(log *slog.Logger, fatal func(error)) *zap.Logger {
	return zap.New(&slogCore{log: log}, zap.WithFatalHook(fatalHook(fatal)), zap.WithPanicHook(fatalHook(fatal)))
}

type fatalHook func(error)

// OnWrite implements zapcore.CheckWriteHook.
func (h fatalHook) OnWrite(e *zapcore.CheckedEntry, fs []zapcore.Field) {
	err := errors.New(e.Message)
	for _, f := range fs {
		if cause, ok := f.Interface.(error); ok && f.Type == zapcore.ErrorType {
			err = fmt.Errorf("%s: %w", e.Message, cause)
		}
	}
	h(err)
	runtime.Goexit()
}

func (c *slogCore) Enabled(l zapcore.Level) bool { return l >= zapcore.WarnLevel }

func (c *slogCore) With(fs []zapcore.Field) zapcore.Core { //nolint:ireturn // required by zapcore.Core
	return &slogCore{log: c.log, fields: append(slices.Clip(c.fields), fs...)}
}

// benignStartupMessage may be logged once by a new etcd before its first term is on disk. etcd
// retries automatically.
const benignStartupMessage = "failed to update storage version"

func (c *slogCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) && e.Message != benignStartupMessage {
		return ce.AddCore(e, c)
	}
	return ce
}

func (c *slogCore) Write(e zapcore.Entry, fs []zapcore.Field) error {
	enc := zapcore.NewMapObjectEncoder()
	for _, f := range c.fields {
		f.AddTo(enc)
	}
	for _, f := range fs {
		f.AddTo(enc)
	}
	level := slog.LevelInfo
	if e.Level > zapcore.WarnLevel {
		level = slog.LevelWarn
	}
	attrs := make([]slog.Attr, 0, len(enc.Fields)+1)
	attrs = append(attrs, slog.String("said", e.Message))
	for k, v := range enc.Fields {
		attrs = append(attrs, slog.Any(k, v))
	}
	c.log.LogAttrs(context.Background(), level, "embedded etcd reported a problem", attrs...)
	return nil
}

func (c *slogCore) Sync() error { return nil }
