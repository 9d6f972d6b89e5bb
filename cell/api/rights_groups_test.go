package api_test

// userGroupRights names no existing group, so a permitted caller gets 404.
func userGroupRights() rights {
	return rights{
		"GET /api/v1/user_groups":                     {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/user_groups/{group_id}/members":  {nil, [5]int{404, 404, 404, 404, 401}},
		"POST /api/v1/admin/user_groups":              {`{"handle":"group-{n}"}`, [5]int{403, 403, 201, 201, 401}},
		"PATCH /api/v1/admin/user_groups/{group_id}":  {`{"name":"x"}`, [5]int{403, 403, 404, 404, 401}},
		"DELETE /api/v1/admin/user_groups/{group_id}": {nil, [5]int{403, 403, 404, 404, 401}},
	}
}
