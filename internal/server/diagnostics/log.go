package diagnostics

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
)

const (
	// logQueueBytes limits each of a Log's two queues.
	logQueueBytes = 512 << 10
	logLineBytes  = 32 << 10
)

// Log keeps a process's most recent log lines in memory, as JSON. Warnings and errors have their own queue, so that the
// more frequent lines do not displace them. The zero value is ready to use.
type Log struct {
	mu                sync.Mutex
	count             uint64
	warnings, routine logQueue
}

type logLine struct {
	number uint64
	text   string
}

type logQueue struct {
	lines []logLine
	bytes int
}

// Handler returns a handler that writes to l.
func (l *Log) Handler(level slog.Level) slog.Handler {
	return slog.NewJSONHandler(logWriter{l}, &slog.HandlerOptions{Level: level})
}

// Bytes returns the lines, oldest first.
func (l *Log) Bytes() (out []byte) {
	l.mu.Lock()
	lines := slices.Concat(l.warnings.lines, l.routine.lines)
	l.mu.Unlock()
	slices.SortFunc(lines, func(a, b logLine) int { return cmp.Compare(a.number, b.number) })
	for _, line := range lines {
		out = append(out, line.text...)
	}
	return out
}

// logWriter receives one line in each call, which starts with the time and the level.
type logWriter struct{ *Log }

// Write implements io.Writer.
func (w logWriter) Write(p []byte) (int, error) {
	head, _, _ := bytes.Cut(p, []byte(`"msg":`))
	q, text := &w.routine, string(p)
	if bytes.Contains(head, []byte("WARN")) || bytes.Contains(head, []byte("ERROR")) {
		q = &w.warnings
	}
	if len(p) > logLineBytes {
		text = fmt.Sprintf(`%s"msg":"omitted a line of %d bytes"}`+"\n", head, len(p))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count++
	q.lines, q.bytes = append(q.lines, logLine{w.count, text}), q.bytes+len(text)
	for q.bytes > logQueueBytes {
		q.bytes -= len(q.lines[0].text)
		q.lines[0], q.lines = logLine{}, q.lines[1:]
	}
	return len(p), nil
}
