package pebbledb

import "github.com/cockroachdb/pebble/v2"

// iterator is a Pebble iterator that reports its work to Config.OnRead.
type iterator struct {
	*pebble.Iterator

	onRead func(keys, bytes int) // may be nil
}

func (d *DB) newIter(o *pebble.IterOptions) (iterator, error) {
	d.reads.Add(1)
	it, err := d.pebble.NewIter(o)
	return iterator{it, d.onRead}, err
}

// ValueAndErr returns the current value.
func (it iterator) ValueAndErr() ([]byte, error) {
	v, err := it.Iterator.ValueAndErr()
	if it.onRead != nil {
		it.onRead(0, len(v))
	}
	return v, err
}

// Value is like ValueAndErr, but leaves an error to Error and Close.
func (it iterator) Value() []byte {
	v, _ := it.ValueAndErr()
	return v
}

// Close closes the iterator. It does not report the deleted and overwritten keys that Pebble has skipped, because
// their number depends on the timing of compactions.
func (it iterator) Close() error {
	if it.onRead != nil {
		const c = pebble.InterfaceCall
		s := it.Stats()
		it.onRead(s.ForwardSeekCount[c]+s.ReverseSeekCount[c]+s.ForwardStepCount[c]+s.ReverseStepCount[c], 0)
	}
	return it.Iterator.Close()
}
