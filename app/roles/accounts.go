package roles

import "parley/cell/api"

func (w *cell) addAccounts(*api.Deps) error { return nil }
