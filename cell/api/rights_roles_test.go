package api_test

import "parley/cell/api"

func (c *cell) addRoles(*api.Deps) {}

func rolesRights() rights {
	return rights{
		"GET /api/v1/admin/users":                    {nil, [5]int{403, 403, 200, 200, 401}},
		"PUT /api/v1/admin/users/{user_id}/role":     {`{"role":"member"}`, [5]int{403, 403, 200, 200, 401}},
		"GET /api/v1/admin/users/{user_id}/channels": {nil, [5]int{403, 403, 200, 200, 401}},
		"PUT /api/v1/admin/users/{user_id}/channels": {`{"channel_ids":[]}`, [5]int{403, 403, 409, 409, 401}},
		"GET /api/v1/admin/audit":                    {nil, [5]int{403, 403, 200, 200, 401}},
	}
}
