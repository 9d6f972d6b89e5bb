package api_test

func userRights() rights {
	return rights{
		"GET /api/v1/users":    {nil, [5]int{200, 200, 200, 200, 401}},
		"GET /api/v1/users/me": {nil, [5]int{200, 200, 200, 404, 401}},
	}
}
