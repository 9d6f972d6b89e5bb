// Package paging limits the size of the chat API's list responses. A page ends before the item that
// would take its JSON beyond chat.PageBytesMax, but always has at least one item.
package paging

import (
	"encoding/json"
	"slices"
	"strings"

	"parley/internal/wire/chat"
)

// Batch is the most messages that a list reads at a time, which limits what it loads and does not send.
// A page of the default size takes one read, including the message that shows whether more follow.
const Batch = 51

// Budget counts the bytes of one page. The zero value is an empty page.
type Budget struct {
	bytes      int   // of the measured items
	unmeasured []any // the items that AddAtMost has accepted by their bounds
	bounds     int   // the sum of those bounds
}

// Add counts an item and reports whether it belongs on the page. Once an item does not, no later one does.
func (b *Budget) Add(item any) bool {
	for _, earlier := range b.unmeasured {
		b.bytes += Size(earlier)
	}
	b.unmeasured, b.bounds = b.unmeasured[:0], 0
	first := b.bytes == 0
	b.bytes += Size(item)
	return first || b.bytes <= chat.PageBytesMax
}

// AddAtMost is like Add for an item whose Size is at most bound. It encodes nothing until the bounds could fill the
// page, so the item must not change before the last call.
func (b *Budget) AddAtMost(item any, bound int) bool {
	if b.bytes+b.bounds+bound > chat.PageBytesMax {
		return b.Add(item)
	}
	b.unmeasured, b.bounds = append(b.unmeasured, item), b.bounds+bound
	return true
}

// MessageBound returns at least the Size of a message.
func MessageBound(m *chat.Message) int {
	const (
		otherFields = 2 << 10       // names, numbers, times and IDs
		escaped     = len(`\u0000`) // the longest encoding of a byte
	)
	if m.Rich != nil || len(m.Files)+len(m.Reactions)+len(m.RemovedPreviews) > 0 {
		return Size(m)
	}
	return otherFields + escaped*(len(m.Text)+len(m.ClientMsgID))
}

// Size returns the bytes that an item takes in a JSON array, including its separator.
func Size(item any) int {
	var n byteCounter
	e := json.NewEncoder(&n)
	e.SetEscapeHTML(false)
	_ = e.Encode(item) // the response's encoder reports an item that cannot be encoded
	return int(n)
}

type byteCounter int

func (n *byteCounter) Write(p []byte) (int, error) {
	*n += byteCounter(len(p))
	return len(p), nil
}

// Trim returns the items that fit on a page, the cursor of the next page, and whether there is one.
// next is the cursor after all items, or "" if they end the list. cursor returns the one after an item.
func Trim[T any](items []T, next string, cursor func(*T) string) (_ []T, _ string, hasMore bool) {
	var b Budget
	for i := range items {
		if !b.Add(&items[i]) {
			return items[:i], cursor(&items[i-1]), true
		}
	}
	return items, next, next != ""
}

// After is like Trim for a list that was loaded whole. It sorts the items by cursor, which must be unique
// and not empty, and skips those up to after.
func After[T any](items []T, after string, cursor func(*T) string) (_ []T, next string, hasMore bool) {
	items = slices.DeleteFunc(items, func(item T) bool { return cursor(&item) <= after })
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(cursor(&a), cursor(&b)) })
	return Trim(items, "", cursor)
}
