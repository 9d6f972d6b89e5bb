package api_test

func readStateRights() rights {
	return rights{
		"GET /api/v1/unread":                           {nil, [5]int{200, 200, 200, 200, 401}},
		"POST /api/v1/channels/{channel_id}/mark_read": {`{"last_read_message_id":"{message_id}"}`, [5]int{200, 404, 403, 403, 401}},
	}
}
