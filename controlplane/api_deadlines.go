package controlplane

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// withDeadlines cuts off who stalls in the middle of a message, in either direction,
// and leaves alone who only waits: a watch may be silent for days.
func withDeadlines(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		l := &deadlines{c: http.NewResponseController(w)}
		defer l.end()
		r.Body = deadlineBody{r.Body, l}
		next.ServeHTTP(deadlineWriter{w, l}, r)
	})
}

// deadlines sets the deadlines of a call's connection, as long as it is the call's:
// who forwards a call may read its body for a moment after the handler has
// returned, when a deadline would be somebody else's, or nobody's. They can't be
// set where there is no connection, as in a test's recorder.
type deadlines struct {
	c *http.ResponseController

	mu   sync.Mutex
	done bool
}

func (l *deadlines) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done = true
}

func (l *deadlines) set(setDeadline func(time.Time) error, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.done {
		_ = setDeadline(at)
	}
}

// deadlineBody bounds each read.
type deadlineBody struct {
	io.ReadCloser
	l *deadlines
}

// Read implements io.Reader.
func (b deadlineBody) Read(p []byte) (int, error) {
	b.l.set(b.l.c.SetReadDeadline, time.Now().Add(progressTimeout))
	defer b.l.set(b.l.c.SetReadDeadline, time.Time{})
	return b.ReadCloser.Read(p)
}

// deadlineWriter bounds each write.
type deadlineWriter struct {
	http.ResponseWriter
	l *deadlines
}

// Write implements io.Writer.
func (w deadlineWriter) Write(p []byte) (int, error) {
	w.l.set(w.l.c.SetWriteDeadline, time.Now().Add(progressTimeout))
	defer w.l.set(w.l.c.SetWriteDeadline, time.Time{})
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher, which connect asks for.
func (w deadlineWriter) Flush() {
	w.l.set(w.l.c.SetWriteDeadline, time.Now().Add(progressTimeout))
	defer w.l.set(w.l.c.SetWriteDeadline, time.Time{})
	_ = w.l.c.Flush() // the next write tells
}

// Unwrap lets an http.ResponseController through.
func (w deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
