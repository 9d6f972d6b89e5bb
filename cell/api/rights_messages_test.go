package api_test

func messageRights() rights {
	return rights{
		"GET /api/v1/channels/{channel_id}/messages":                      {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/messages/{message_id}":         {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/messages/{message_id}/replies": {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/thread_participants":           {nil, [5]int{200, 404, 403, 403, 401}},
		"POST /api/v1/channels/{channel_id}/messages":                     {`{"text":"me too"}`, [5]int{201, 404, 404, 403, 401}},

		"PATCH /api/v1/channels/{channel_id}/messages/{message_id}":                   {`{"text":"edited"}`, [5]int{403, 404, 404, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/messages/{message_id}":                  {nil, [5]int{403, 404, 403, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/messages/{message_id}/broadcast":           {nil, [5]int{403, 404, 404, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/messages/{message_id}/pin":                 {nil, [5]int{200, 404, 404, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/messages/{message_id}/pin":              {nil, [5]int{200, 404, 404, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/messages/{message_id}/reactions/{name}":    {nil, [5]int{200, 404, 404, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/messages/{message_id}/reactions/{name}": {nil, [5]int{200, 404, 404, 403, 401}},
		"GET /api/v1/channels/{channel_id}/pins":                                      {nil, [5]int{200, 404, 403, 403, 401}},
	}
}
