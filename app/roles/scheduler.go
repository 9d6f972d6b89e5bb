package roles

import (
	"parley/cell/api"
	"parley/cell/feature/scheduler"
	"parley/internal/server/lifecycle"
)

// wireScheduler sets up the service that sends scheduled messages and reminders. Every process with
// gateways runs one.
func (w *cell) wireScheduler(d *api.Deps) {
	s := scheduler.New(scheduler.Deps{
		Directory: d.Roles, Channels: d.Channels, Roster: d.Roster, Admission: d.Admission, PublicURL: w.Notifications.PublicURL,
		ReadState: d.Inbox.Store, Now: d.Now, Log: d.Log,
	})
	d.Scheduler = s
	w.metrics.newRegistry("scheduler").MustRegister(s.Collectors()...)
	w.add(lifecycle.Part{Name: "scheduler", Run: s.Run})
}
