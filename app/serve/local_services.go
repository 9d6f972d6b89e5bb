package serve

import "net/http"

// localServices returns the services with which the leader has this machine act on itself. The control node or the agent serves them.
func (s *server) localServices() http.Handler {
	mux := http.NewServeMux()
	return mux
}
