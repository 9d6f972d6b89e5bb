package chat

// AppDelivery is the state of the requests to an app's URLs.
type AppDelivery struct {
	Verified    bool      `json:"verified" doc:"the events URL has answered the verification request, or the app has none; events wait until then"`
	LastError   string    `json:"last_error,omitempty" doc:"why the last failed request failed; cleared when the events URL is verified"`
	LastErrorTS Timestamp `json:"last_error_ts,omitempty" format:"date-time"`
}
