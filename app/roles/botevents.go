package roles

import "parley/cell/api"

func (w *cell) addBotEvents(*api.Deps) error { return nil }
