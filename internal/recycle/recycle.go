// Package recycle reuses large values that every request would otherwise allocate.
package recycle

import "sync"

// Pool holds unused values. Its zero value is ready to use.
type Pool[T any] struct{ unused sync.Pool }

// Get returns a pointer to a zero value.
func (p *Pool[T]) Get() *T {
	if v, ok := p.unused.Get().(*T); ok {
		return v
	}
	return new(T)
}

// Put zeroes v and keeps it for reuse. Nothing may use v afterwards.
func (p *Pool[T]) Put(v *T) {
	var zero T
	*v = zero
	p.unused.Put(v)
}
