package api_test

// fileRights lists the rights to a file that ann has posted in the private channel. An edge serves
// uploads through internal routes, whose rights TestUpload_BelongsToItsUploader checks.
func fileRights() rights {
	viaEdge := [5]int{edges, edges, edges, edges, edges}
	return rights{
		"GET /api/v1/files/{file_id}":             {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/files/{file_id}/content":     {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/files/{file_id}/thumbnail":   {nil, [5]int{200, 404, 403, 403, 401}},
		"DELETE /api/v1/files/{file_id}":          {nil, [5]int{404, 404, 404, 404, 401}},
		"GET /api/v1/channels/{channel_id}/files": {nil, [5]int{200, 404, 403, 403, 401}},
		"GET /api/v1/storage":                     {nil, [5]int{200, 200, 200, 200, 401}},
		"PATCH /api/v1/admin/storage":             {`{"quota_bytes":0}`, [5]int{403, 403, 200, 200, 401}},
		"GET /api/v1/admin/uploads":               {nil, [5]int{403, 403, 200, 200, 401}},
		"DELETE /api/v1/admin/uploads/{file_id}":  {nil, [5]int{403, 403, 404, 404, 401}},
		"PUT /api/v1/users/me/avatar":             {`{"file_id":"{file_id}"}`, [5]int{400, 400, 400, 404, 401}},
		"DELETE /api/v1/users/me/avatar":          {nil, [5]int{200, 200, 200, 404, 401}},
		"GET /api/v1/emoji":                       {nil, [5]int{200, 200, 200, 200, 401}},
		"PUT /api/v1/emoji/{name}":                {`{"alias_for":"wave"}`, [5]int{409, 409, 409, 409, 401}},
		"DELETE /api/v1/emoji/{name}":             {nil, [5]int{404, 404, 404, 404, 401}},
		"POST /api/v1/files":                      {nil, viaEdge},
		"OPTIONS /api/v1/uploads":                 {nil, viaEdge},
		"POST /api/v1/uploads":                    {nil, viaEdge},
		"HEAD /api/v1/uploads/{file_id}":          {nil, viaEdge},
		"PATCH /api/v1/uploads/{file_id}":         {nil, viaEdge},
		"DELETE /api/v1/uploads/{file_id}":        {nil, viaEdge},
	}
}
