package roles

import (
	"parley/cell/api"
	"parley/cell/bots"
)

func (w *cell) addBots(d *api.Deps) error {
	d.Bots = bots.New(w.cached, w.roster)
	return nil
}
