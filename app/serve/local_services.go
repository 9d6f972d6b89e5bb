package serve

import (
	"net/http"

	"parley/internal/gen/parley/machine/v1/machinev1connect"
)

// localServices returns the services with which the leader has this machine act on itself. The control node or the agent serves them.
func (s *server) localServices() http.Handler {
	mux := http.NewServeMux()
	mux.Handle(machinev1connect.NewUpgradeServiceHandler(upgradeAPI{s}))
	mux.Handle(s.diagnosticsService())
	mux.Handle(machinev1connect.NewFaultServiceHandler(faultAPI{s}))
	return mux
}
