package roles

import "parley/cell/api"

func (w *cell) wireRetention() api.Retention { return nil }
