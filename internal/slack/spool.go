package slack

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// spool is a file of records that are found again by where they begin. Its name is
// taken away at once where the system allows it, so that nothing stays behind a
// process that is killed.
type spool struct {
	f    *os.File
	w    *bufio.Writer
	size int64
}

func newSpool() (*spool, error) {
	f, err := os.CreateTemp("", "parley-slack-*")
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "nothing can be written to the folder for temporary files: %v", err)
	}
	_ = os.Remove(f.Name()) // else Close does
	return &spool{f: f, w: bufio.NewWriterSize(f, bufferSize)}, nil
}

func (s *spool) close() error {
	err := s.f.Close()
	if gone := os.Remove(s.f.Name()); !errors.Is(gone, fs.ErrNotExist) {
		err = errors.Join(err, gone)
	}
	return err
}

// headerLen is that of a record's length, which stands before it.
const headerLen = 4

func (s *spool) add(record []byte) (at int64, err error) {
	at = s.size
	var head [headerLen]byte
	binary.LittleEndian.PutUint32(head[:], uint32(len(record))) //nolint:gosec // some times elementMax
	_, err = s.w.Write(head[:])
	if err == nil {
		_, err = s.w.Write(record)
	}
	s.size += headerLen + int64(len(record))
	return at, wrapWriteError(err)
}

// wrapWriteError tells what a full disk means here.
func wrapWriteError(err error) error {
	if err == nil {
		return nil
	}
	return problem.Wrap(err, problem.Exhausted, "the folder for temporary files (TMPDIR) must have room for all texts of the export: %v", err)
}

func (s *spool) flush() error { return wrapWriteError(s.w.Flush()) }

// clear begins anew.
func (s *spool) clear() error {
	s.w.Reset(s.f)
	s.size = 0
	if _, err := s.f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return s.f.Truncate(0)
}

// spoolReader reads records, which are mostly near each other.
type spoolReader struct {
	f   io.ReaderAt
	at  int64
	buf []byte
}

// record is only good until the next one is read.
func (w *spoolReader) record(at int64) ([]byte, error) {
	head, err := w.bytes(at, headerLen)
	if err != nil {
		return nil, err
	}
	return w.bytes(at+headerLen, int(binary.LittleEndian.Uint32(head)))
}

func (w *spoolReader) bytes(at int64, n int) ([]byte, error) {
	if at < w.at || at+int64(n) > w.at+int64(len(w.buf)) {
		if size := max(n, bufferSize); cap(w.buf) < size {
			w.buf = make([]byte, size)
		}
		got, err := w.f.ReadAt(w.buf[:cap(w.buf)], at)
		if got < n {
			return nil, problem.Wrap(err, problem.Internal, "the texts of the export can't be read back: %v", err)
		}
		w.buf, w.at = w.buf[:got], at
	}
	return w.buf[at-w.at:][:n], nil
}

// recordBuffer write and read a record, field by field.
type recordBuffer []byte

func (f *recordBuffer) putInt(n int64) { *f = binary.AppendVarint(*f, n) }

func (f *recordBuffer) putText(s string) {
	f.putInt(int64(len(s)))
	*f = append(*f, s...)
}

func (f *recordBuffer) int() int64 {
	n, size := binary.Varint(*f)
	*f = (*f)[max(size, 0):]
	return n
}

func (f *recordBuffer) time() chat.Timestamp { return chat.Timestamp(f.int()) }

func (f *recordBuffer) text() string {
	n := f.int()
	s := string((*f)[:n])
	*f = (*f)[n:]
	return s
}
