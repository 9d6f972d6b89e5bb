package edge

import "net/http"

func (e *Edge) routeSSO(*http.ServeMux) {}
