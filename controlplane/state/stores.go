package state

func storeAppliers() map[Type]applier { return nil }
