package edge

import "net/http"

func (e *Edge) routeSlack(*http.ServeMux) {}
