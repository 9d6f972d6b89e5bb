package api_test

func userRights() rights {
	return rights{
		"GET /api/v1/users":             {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/slack_ids":         {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/users/me":          {nil, [5]int{200, 200, 200, 404, 401}},
		"GET /api/v1/presence":          {nil, [5]int{200, 200, 200, 200, 401}},
		"PATCH /api/v1/users/me":        {`{"title":"Engineer"}`, [5]int{200, 200, 200, 404, 401}},
		"GET /api/v1/users/me/dnd":      {nil, [5]int{200, 200, 200, 404, 401}},
		"PUT /api/v1/users/me/dnd":      {`{}`, [5]int{200, 200, 200, 404, 401}},
		"GET /api/v1/users/me/presence": {nil, [5]int{200, 200, 200, 404, 401}},
		"PUT /api/v1/users/me/presence": {`{"away":true}`, [5]int{200, 200, 200, 404, 401}},
	}
}
