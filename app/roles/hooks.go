package roles

import (
	"context"

	"parley/cell/directory"
	"parley/cell/store/blob"
)

// Hooks let a test count the reads of a cell's embedded stores, and run its background jobs. Each may be nil.
type Hooks struct {
	OnPebbleRead func(keys, bytes int) // see pebbledb.Config.OnRead
	OnIndexRead  func(postings int)    // see localindex.Config.OnRead
	WrapBlobs    func(blob.Store) blob.Store
	OnDirectory  func(*directory.Cache)
	ManualJobs   func(name string, step func(context.Context) error) // see background.Registry.Manual
}
