package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// Recorder writes a history. It is safe for concurrent use. Close returns the first write error.
type Recorder struct {
	now func() time.Time

	mu  sync.Mutex
	out *bufio.Writer
	enc *json.Encoder
	f   io.Closer
	err error

	watch func(Record)
}

// Create returns a Recorder that writes to a new file. The file must not exist.
func Create(name string) (*Recorder, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	return NewRecorder(f, f), nil
}

// NewRecorder returns a Recorder that writes to w. Its Close method closes c, unless c is nil.
func NewRecorder(w io.Writer, c io.Closer) *Recorder {
	out := bufio.NewWriterSize(w, 256<<10)
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	return &Recorder{now: time.Now, out: out, enc: enc, f: c}
}

// Watch makes the Recorder pass each later record to f, in order. f must be fast and must not call Add.
func (r *Recorder) Watch(f func(Record)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watch = f
}

// Add appends a record, stamping it with the current time if it has no timestamp.
func (r *Recorder) Add(rec Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rec.AtUS == 0 {
		rec.AtUS = r.now().UnixMicro() // under the lock, so timestamps follow line order
	}
	if err := r.enc.Encode(rec); err != nil && r.err == nil {
		r.err = err
	}
	if r.watch != nil {
		r.watch(rec)
	}
}

// Close flushes buffered records and closes the output.
func (r *Recorder) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := errors.Join(r.err, r.out.Flush())
	if r.f != nil {
		err = errors.Join(err, r.f.Close())
	}
	return err
}

// maxLineBytes limits the line length. The largest event is a hello with 10,000 channels.
const maxLineBytes = 8 << 20

// Read calls do for each record of a history file, in order, and stops at the first error.
func Read(name string, do func(Record) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only file
	lines := bufio.NewScanner(f)
	lines.Buffer(make([]byte, 0, 64<<10), maxLineBytes)
	for n := 1; lines.Scan(); n++ {
		var r Record
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return fmt.Errorf("%s:%d: invalid history record: %w", name, n, err)
		}
		if err := do(r); err != nil {
			return fmt.Errorf("%s:%d: %w", name, n, err)
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}
