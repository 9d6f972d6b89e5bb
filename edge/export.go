package edge

import "net/http"

func (e *Edge) routeExport(*http.ServeMux) {}
