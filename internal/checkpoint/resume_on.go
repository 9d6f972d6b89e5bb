//go:build failpoints

package checkpoint

import (
	"maps"
	"slices"
)

// Snapshot simulates a snapshot of the process's memory. The result returns the Writer of the process
// that resumes from it. No write may be in progress.
func (w *Writer) Snapshot() (resume func(Config) *Writer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := newWriter(w.cfg, w.run)
	c.first, c.rollback, c.inDirectory, c.inLog, c.allocated, c.latest = w.first, w.rollback, w.inDirectory, w.inLog, w.allocated, w.latest
	for name, s := range w.witnesses {
		c.witnesses[name] = &witnessState{sent: slices.Clone(s.sent), sessions: maps.Clone(s.sessions)}
	}
	return func(cfg Config) *Writer {
		c.cfg = cfg
		return c
	}
}
