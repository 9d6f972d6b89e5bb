package api_test

import (
	"time"

	"parley/cell/api"
	"parley/cell/feature/export"
)

func (c *cell) addExport(d *api.Deps) {
	d.Exports = &export.Service{
		Directory: c.cached, Channels: d.Channels, Authors: c.authors,
		Now: func() time.Time { return time.Now().Add(time.Duration(c.fileClock.Load())) },
	}
}

// No caller has started the export in these paths. TestExport_Permissions covers one that exists.
func exportRights() rights {
	const one = "GET /api/v1/admin/exports/{export_id}"
	const personal = "GET /api/v1/users/me/exports/{export_id}"
	refused := [5]int{403, 403, 403, 403, 401}
	return rights{
		"POST /api/v1/admin/exports":            {"{}", [5]int{403, 403, 201, 201, 401}},
		one:                                     {nil, refused},
		one + "/users":                          {nil, refused},
		one + "/channels":                       {nil, refused},
		one + "/channels/{channel_id}/members":  {nil, refused},
		one + "/channels/{channel_id}/messages": {nil, refused},
		one + "/download":                       {nil, [5]int{edges, edges, edges, edges, edges}},

		"POST /api/v1/users/me/exports": {nil, [5]int{201, 201, 201, 403, 401}},
		personal:                        {nil, refused},
		personal + "/sections/{name}":   {nil, refused},
		personal + "/download":          {nil, [5]int{edges, edges, edges, edges, edges}},
	}
}
