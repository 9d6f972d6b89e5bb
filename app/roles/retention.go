package roles

import (
	"time"

	"parley/cell/retention"
	"parley/internal/lifecycle"
)

// wireRetention sets up the service that removes expired messages and files. Every process with
// gateways runs one, but only one of them sweeps at a time.
func (w *cell) wireRetention() *retention.Service {
	s := retention.New(retention.Deps{
		Process: w.leaseHolder(), Directory: w.cached, Channels: w.servers, Files: w.files, Now: time.Now, Log: w.log,
		DeletePreviews: w.cached.DeleteLinkPreviewsBefore, Jobs: w.jobs,
	})
	w.metrics.newRegistry("retention").MustRegister(s.Collectors()...)
	w.add(lifecycle.Part{Name: "retention", Run: s.Run})
	return s
}
