package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

func (a *API) registerRoles(huma.API, *http.ServeMux) {}
