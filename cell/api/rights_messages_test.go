package api_test

func messageRights() rights {
	return rights{
		"GET /api/v1/channels/{channel_id}/messages":                      {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/messages/{message_id}":         {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/channels/{channel_id}/messages/{message_id}/replies": {nil, [5]int{200, 404, 403, 403, 401}},
		"POST /api/v1/channels/{channel_id}/messages":                     {`{"text":"me too"}`, [5]int{201, 404, 404, 403, 401}},
	}
}
