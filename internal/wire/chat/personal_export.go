package chat

import "encoding/json"

// PersonalExportsPath is the path under which users export their own data.
const PersonalExportsPath = "/api/v1/users/me/exports"

// PersonalExport is an audited export of the caller's own data. Only that user can read it.
type PersonalExport struct {
	ID           string    `json:"id"`
	StartedTS    Timestamp `json:"started_ts" format:"date-time" doc:"later messages are not included"`
	ExpiresTS    Timestamp `json:"expires_ts" format:"date-time"`
	DownloadPath string    `json:"download_path" doc:"path that returns the export as a ZIP file"`
	Sections     []string  `json:"sections" doc:"the ZIP file has one JSON array for each"`
	Channels     int64     `json:"channels" doc:"number of channels and direct conversations to search for the user's messages"`
}

// PersonalExportPage is a page of one section of a personal export. It can be empty without being the last.
type PersonalExportPage struct {
	Items        []json.RawMessage `json:"items"`
	Files        []File            `json:"files,omitempty" doc:"the files that the items refer to"`
	ChannelsDone int64             `json:"channels_done,omitempty" doc:"number of channels that this page has searched to the end"`
	Next         string            `json:"next,omitempty"`
	HasMore      bool              `json:"has_more"`
}
