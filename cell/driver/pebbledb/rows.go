package pebbledb

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"parley/internal/problem"
)

// get returns a copy of the value for key, or nil if the key does not exist.
func (d *DB) get(key []byte) ([]byte, error) {
	d.reads.Add(1)
	v, closer, err := d.pebble.Get(key)
	if d.onRead != nil {
		d.onRead(1, len(v))
	}
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, d.readError(err)
	}
	out := slices.Clone(v)
	if out == nil {
		out = []byte{}
	}
	return out, d.readError(closer.Close())
}

// scan calls do for the rows in [lower, upper) of a consistent snapshot, in ascending order, until
// do returns false. A nil upper is unbounded. k and v are valid only during the call.
func (d *DB) scan(lower, upper []byte, do func(k, v []byte) (bool, error)) error {
	return d.walk(lower, upper, iterator.First, iterator.Next, do)
}

// scanBack is like scan but in descending order.
func (d *DB) scanBack(lower, upper []byte, do func(k, v []byte) (bool, error)) error {
	return d.walk(lower, upper, iterator.Last, iterator.Prev, do)
}

func (d *DB) walk(lower, upper []byte, first, next func(iterator) bool, do func(k, v []byte) (bool, error)) (err error) {
	it, err := d.newIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return d.readError(err)
	}
	defer func() { err = errors.Join(err, d.readError(it.Close())) }()
	for ok := first(it); ok; ok = next(it) {
		v, err := it.ValueAndErr()
		if err != nil {
			return d.readError(err)
		}
		more, err := do(it.Key(), v)
		if err != nil || !more {
			return err
		}
	}
	return d.readError(it.Error())
}

// decoder reads the fields of a row's value. After an error, all reads return zero values.
type decoder struct {
	rest []byte
	bad  bool
}

func (f *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.bad = true
	}
	if f.bad {
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *decoder) varint() int64 {
	v, n := binary.Varint(f.rest)
	if n <= 0 {
		f.bad = true
	}
	if f.bad {
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *decoder) readBytes(n int) []byte {
	if len(f.rest) < n {
		f.bad = true
	}
	if f.bad {
		return nil
	}
	v := f.rest[:n]
	f.rest = f.rest[n:]
	return v
}

func (f *decoder) byte() byte {
	if b := f.readBytes(1); b != nil {
		return b[0]
	}
	return 0
}

// err returns an error if decoding failed, which means that the row is corrupt or was written by an
// incompatible release.
func (f *decoder) err(what string) error {
	if f.bad {
		return problem.New(problem.Internal, "cannot decode %s row in the database", what)
	}
	return nil
}
