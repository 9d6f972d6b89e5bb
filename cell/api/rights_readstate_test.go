package api_test

func readStateRights() rights {
	return rights{
		"GET /api/v1/unread":                           {nil, [5]int{200, 200, 200, 200, 401}},
		"POST /api/v1/channels/{channel_id}/mark_read": {`{"last_read_message_id":"{message_id}"}`, [5]int{200, 404, 403, 403, 401}},

		"GET /api/v1/inbox":                                                  {nil, [5]int{200, 200, 200, 403, 401}},
		"GET /api/v1/threads":                                                {nil, [5]int{200, 200, 200, 403, 401}},
		"GET /api/v1/mentions":                                               {nil, [5]int{200, 200, 200, 403, 401}},
		"GET /api/v1/saved":                                                  {nil, [5]int{200, 200, 200, 403, 401}},
		"GET /api/v1/preferences":                                            {nil, [5]int{200, 200, 200, 403, 401}},
		"PATCH /api/v1/preferences":                                          {`{"preferences":{"theme":"dark"}}`, [5]int{200, 200, 200, 403, 401}},
		"POST /api/v1/mark_all_read":                                         {nil, [5]int{204, 204, 204, 403, 401}},
		"POST /api/v1/channels/{channel_id}/mark_unread":                     {`{"message_id":"{message_id}"}`, [5]int{200, 404, 404, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/mute":                             {nil, [5]int{204, 404, 404, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/mute":                          {nil, [5]int{204, 404, 404, 403, 401}},
		"GET /api/v1/channels/{channel_id}/messages/{message_id}/follow":     {nil, [5]int{200, 404, 404, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/messages/{message_id}/follow":     {nil, [5]int{200, 404, 404, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/messages/{message_id}/follow":  {nil, [5]int{200, 404, 404, 403, 401}},
		"PUT /api/v1/channels/{channel_id}/messages/{message_id}/save":       {nil, [5]int{204, 404, 404, 403, 401}},
		"DELETE /api/v1/channels/{channel_id}/messages/{message_id}/save":    {nil, [5]int{204, 404, 404, 403, 401}},
		"POST /api/v1/channels/{channel_id}/messages/{message_id}/mark_read": {`{"last_read_message_id":"{message_id}"}`, [5]int{200, 404, 404, 403, 401}},
	}
}
