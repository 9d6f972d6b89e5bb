package cellapi

import "parley/internal/topology"

// CopyRecords is the part at PathCopy that returns a CopyRecordsPage. It takes a page's Next in
// ?after=, or the first page's Token in ?since= for updates only.
const CopyRecords = "records"

// CopyRecordsPage is a page of the records that users wrote, such as saved messages and preferences.
// Final and Token are as in CopyMarksPage.
type CopyRecordsPage struct {
	Records []CopyRecord    `json:"records"`
	Next    topology.UserID `json:"next,omitempty"`
	Final   bool            `json:"final"`
	Token   string          `json:"token,omitempty"`
}

// CopyRecord is a readstate.Record.
type CopyRecord struct {
	User    topology.UserID    `json:"user"`
	Channel topology.ChannelID `json:"channel,omitempty"`
	Kind    byte               `json:"kind"`
	Item    string             `json:"item"`
	Version uint64             `json:"version"`
	Value   []byte             `json:"value,omitempty"`
}
