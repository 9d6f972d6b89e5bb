package api_test

func channelRights() rights {
	return rights{
		"GET /api/v1/dms":                                        {nil, [5]int{200, 200, 200, 403, 401}},
		"POST /api/v1/dms":                                       {`{"user_ids":["Udan"]}`, [5]int{200, 200, 200, 403, 401}},
		"POST /api/v1/channels/{channel_id}/close":               {"{}", [5]int{409, 404, 404, 404, 401}},
		"PATCH /api/v1/channels/{channel_id}":                    {`{"topic":"topic {n}"}`, [5]int{200, 404, 200, 200, 401}},
		"DELETE /api/v1/channels/{channel_id}/members/{user_id}": {nil, [5]int{200, 404, 200, 200, 401}},
		"GET /api/v1/channels":                                   {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/channels/{channel_id}":                      {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/looks":                {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/members":              {nil, [5]int{200, 404, 200, 200, 401}},
		"POST /api/v1/channels":                                  {`{"name":"own-{n}"}`, [5]int{201, 201, 201, 403, 401}},
		"POST /api/v1/channels/{channel_id}/join":                {"{}", [5]int{403, 404, 200, 403, 401}},
		"POST /api/v1/channels/{channel_id}/leave":               {"{}", [5]int{200, 404, 200, 403, 401}},
		"POST /api/v1/channels/{channel_id}/members":             {`{"user_ids":["Udan"]}`, [5]int{200, 404, 200, 200, 401}},
	}
}
