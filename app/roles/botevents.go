package roles

import (
	"time"

	"parley/cell/api"
	"parley/cell/botevents"
)

func (w *cell) addBotEvents(d *api.Deps) error { //nolint:unparam // the signature of all services that wireServices adds
	d.BotEvents = &botevents.Service{Directory: w.cached, Bus: w.bus, Now: time.Now}
	return nil
}
