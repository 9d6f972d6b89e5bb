package chat

// Highlight is the position of a search match in a message's text.
type Highlight struct {
	Start int `json:"start" doc:"zero-based start offset of the match, in Unicode code points"`
	End   int `json:"end" doc:"end offset of the match, exclusive"`
}

// FoundMessage is a search result.
type FoundMessage struct {
	Message
	Highlights []Highlight `json:"highlights" doc:"matches in ascending order, at most 100"`
}

// SearchPage is the response to GET /api/v1/search. It has no total count, because that would
// include messages that the caller may not read.
type SearchPage struct {
	Messages    []FoundMessage `json:"messages"`
	HasMore     bool           `json:"has_more"`
	NextCursor  string         `json:"next_cursor,omitempty" doc:"cursor for the next page; set if has_more is true"`
	Degraded    bool           `json:"degraded,omitempty" doc:"true if the search index was unavailable; only recent messages in the caller's channels were searched, newest first"`
	CoveredFrom *Timestamp     `json:"covered_from,omitempty" format:"date-time" doc:"for degraded results: messages older than this time may be missing"`
}

// RebuildRequest is the body of POST /api/v1/admin/search/rebuild.
type RebuildRequest struct {
	Cursor string `json:"cursor,omitempty" doc:"cursor from the previous response; omit it to start a rebuild"`
}

// RebuildResponse reports the progress of a search index rebuild. The caller continues the rebuild
// by sending Cursor in another request until Done is true.
type RebuildResponse struct {
	Cursor   string `json:"cursor,omitempty"`
	Done     bool   `json:"done"`
	Channels int    `json:"channels" doc:"number of channels processed so far"`
	Messages int    `json:"messages" doc:"number of messages indexed so far"`
	Removed  int    `json:"removed" doc:"number of messages removed from the index because they no longer exist in the workspace"`
}
