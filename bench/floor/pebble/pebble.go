// Package pebble is the baseline for the message store benchmark: plain synced writes to a Pebble
// database. Pebble group-commits concurrent writes.
package pebble

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"parley/internal/problem"
)

const memTableBytes = 16 << 20 // same as the message store

// DB is an open database.
type DB struct{ p *pebble.DB }

// Open creates a database in dir.
func Open(dir string) (*DB, error) {
	p, err := pebble.Open(dir, &pebble.Options{FS: vfs.Default, FormatMajorVersion: pebble.FormatNewest, MemTableSize: memTableBytes, Logger: nopLogger{}})
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot open the baseline database")
	}
	return &DB{p}, nil
}

// Put stores the nth row of a writer and syncs it before returning.
func (d *DB) Put(writer, n int, blob []byte) error {
	return d.p.Set(fmt.Appendf(nil, "l%08d%08d", writer, n), blob, pebble.Sync)
}

// Close closes the database.
func (d *DB) Close() error { return d.p.Close() }

// nopLogger keeps Pebble's log messages out of the benchmark output.
type nopLogger struct{}

// Infof implements pebble.Logger.
func (nopLogger) Infof(string, ...any) {}

// Errorf implements pebble.Logger.
func (nopLogger) Errorf(string, ...any) {}

// Fatalf implements pebble.Logger. A failed write reports its own error.
func (nopLogger) Fatalf(string, ...any) {}
