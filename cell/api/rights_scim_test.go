package api_test

func scimRights() rights {
	return rights{
		"GET /api/v1/admin/scim":          {nil, [5]int{403, 403, 200, 200, 401}},
		"POST /api/v1/admin/scim/token":   {nil, [5]int{403, 403, 403, 201, 401}},
		"DELETE /api/v1/admin/scim/token": {nil, [5]int{403, 403, 403, 204, 401}},
	}
}
