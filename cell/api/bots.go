package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

func (a *API) registerBots(huma.API, *http.ServeMux) {}
