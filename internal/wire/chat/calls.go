package chat

// CallSettings is the body of GET and PUT /api/v1/admin/calls.
type CallSettings struct {
	LinkTemplate string `json:"link_template" maxLength:"500" doc:"the URL of a call, in which {room} stands for a random name; empty turns calls off"`
}
