package api

import "github.com/danielgtaylor/huma/v2"

// Retention manages retention periods.
type Retention any

func (a *API) registerRetention(huma.API) {}
