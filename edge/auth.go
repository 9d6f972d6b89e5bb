package edge

import "net/http"

func (e *Edge) routeAuth(*http.ServeMux) {}
