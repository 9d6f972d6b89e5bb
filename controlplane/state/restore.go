package state

// Restore records a snapshot restore until the state has been reconciled with the cells. It is
// replaced, never modified in place.
type Restore struct{}

func restoreAppliers() map[Type]applier { return nil }
