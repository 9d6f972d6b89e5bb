package regions

import (
	"fmt"
	"slices"
	"strings"
)

// StoreID identifies a cell's data. It joins the random IDs of the cell's directory and message log,
// so it changes if either is lost. See docs/adr/0031-store-ids.md.
type StoreID string

// NewStoreID returns the ID of the store that consists of the given directory and message log.
func NewStoreID(directory, messages int64) StoreID {
	return StoreID(fmt.Sprintf("%016x-%016x", directory, messages))
}

// Shares reports which parts two stores have in common. An empty ID shares nothing.
func (s StoreID) Shares(o StoreID) (directory, messages bool) {
	dir, log, ok := strings.Cut(string(s), "-")
	otherDir, otherLog, _ := strings.Cut(string(o), "-")
	return ok && dir == otherDir, ok && log == otherLog
}

// Overlaps reports whether s has its directory or its message log in common with any of others.
func (s StoreID) Overlaps(others ...StoreID) bool {
	return slices.ContainsFunc(others, func(o StoreID) bool {
		directory, messages := s.Shares(o)
		return directory || messages
	})
}
