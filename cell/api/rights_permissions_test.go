package api_test

func permissionRights() rights {
	return rights{
		"GET /api/v1/channels/{channel_id}/topic_change": {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/permissions":                        {nil, [5]int{200, 200, 200, 200, 401}},
		"PATCH /api/v1/admin/permissions":                {`{}`, [5]int{403, 403, 200, 200, 401}},
	}
}
