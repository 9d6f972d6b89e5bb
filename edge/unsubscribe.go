package edge

import "net/http"

func (e *Edge) routeUnsubscribe(*http.ServeMux) {}
