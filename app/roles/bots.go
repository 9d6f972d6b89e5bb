package roles

import "parley/cell/api"

func (w *cell) addBots(*api.Deps) error { return nil }
