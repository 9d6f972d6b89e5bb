package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

func (a *API) registerExport(huma.API, *http.ServeMux) {}
