package api_test

import "time"

func scheduledRights() rights {
	return rights{
		"GET /api/v1/scheduled":                      {nil, [5]int{200, 200, 200, 403, 401}},
		"POST /api/v1/scheduled":                     {`{"kind":"message","channel_id":"{channel_id}","text":"x","at":"` + time.Now().AddDate(0, 0, 1).Format(time.RFC3339) + `"}`, [5]int{201, 404, 404, 403, 401}},
		"PATCH /api/v1/scheduled/{scheduled_id}":     {`{"text":"x"}`, [5]int{404, 404, 404, 403, 401}},
		"POST /api/v1/scheduled/{scheduled_id}/send": {nil, [5]int{404, 404, 404, 403, 401}},
		"DELETE /api/v1/scheduled/{scheduled_id}":    {nil, [5]int{404, 404, 404, 403, 401}},
	}
}
