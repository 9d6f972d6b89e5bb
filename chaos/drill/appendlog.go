package drill

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// appendLogName is the file in which a build with failpoints records a cell's commits.
const appendLogName = "append.jsonl"

// appendLogs returns a function that collects what the cells append from now on, or nil if they log nothing.
func (w *cluster) appendLogs(name string) func() (string, error) {
	if w.cfg.Release {
		return nil
	}
	from := w.appendOffsets()
	return func() (string, error) { return w.copyAppends(name, from) }
}

// appendFile returns the path of a cell process's append log.
func (w *cluster) appendFile(name string) string { return filepath.Join(w.Dir, name, appendLogName) }

// appendOffsets returns the current size of each cell process's append log by its path, or 0 for a
// process that has never run.
func (w *cluster) appendOffsets() map[string]int64 {
	out := map[string]int64{}
	for _, c := range w.cells() {
		for _, name := range c.names() {
			out[w.appendFile(name)] = 0
			if info, err := os.Stat(w.appendFile(name)); err == nil {
				out[w.appendFile(name)] = info.Size()
			}
		}
	}
	return out
}

// copyAppends copies the append logs, starting at the given offsets, into a single file for the
// drill.
func (w *cluster) copyAppends(name string, from map[string]int64) (file string, err error) {
	file = filepath.Join(w.cfg.Dir, name+".append.jsonl")
	out, err := os.Create(file)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	buffered := bufio.NewWriter(out)
	if w.machines != nil { // they belong to one drill, which may have added some
		for _, m := range w.machines.all {
			from[m.appendLog] = 0
		}
	}
	for path, at := range from {
		if err := copyRecords(buffered, path, at); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return file, buffered.Flush()
}

// copyRecords copies the complete records of an append log, starting at an offset. A write to a file is not
// atomic: a reader can see a part of it, and kill -9 can truncate it. A cell acknowledges and publishes a
// change only after the write, so the checker does not need a truncated record.
func copyRecords(out io.Writer, file string, at int64) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // read-only file
	if _, err := in.Seek(at, io.SeekStart); err != nil {
		return err
	}
	lines := bufio.NewReader(in)
	for first := true; ; first = false {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		// Records have no nested objects. Any text before the brace is left from a truncated write.
		start := bytes.LastIndexByte(line, '{')
		if start < 0 && first && at > 0 { // the offset is inside a record
			continue
		}
		if _, err := out.Write(line[max(start, 0):]); err != nil {
			return err
		}
	}
}
