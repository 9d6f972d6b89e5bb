package roles

import "context"

// Files configures the storage of uploaded files.
type Files struct{}

func defaultFiles() Files { return Files{} }

func (c Cell) validateFiles(*validator) {}

func (w *cell) wireFiles(context.Context) error { return nil }
