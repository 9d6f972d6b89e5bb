package cellapi

import "parley/internal/topology"

// Paths that the control plane calls to verify and compare the copies of workspaces.
const (
	// PathScrub takes a PUT of a ScrubOrder, which is repeated until the ScrubState in the response is done.
	PathScrub = "/internal/v1/scrub"
	// PathPosition returns the CopyPosition of the workspace in ?workspace=.
	PathPosition = "/internal/v1/position"
)

// ScrubOrder asks a cell to verify its data. A cell abandons a scrub whose order is no longer repeated.
type ScrubOrder struct {
	ID uint64 `json:"id"`
	// Workspaces limits the scrub to these workspaces. Otherwise it also reads all files of the embedded stores.
	Workspaces []topology.WorkspaceID `json:"workspaces,omitempty"`
	// Former lists the cells with a former copy, from which a primary may repair files.
	Former map[topology.WorkspaceID][]topology.CellID `json:"former,omitempty"`
	// TrustPrimary makes a standby replace the directory rows that differ from the primary's.
	TrustPrimary bool `json:"trust_primary,omitempty"`
}

// ScrubState is the progress of a scrub.
type ScrubState struct {
	Done       bool   `json:"done,omitempty"`
	Error      string `json:"error,omitempty"`  // why it ended early
	Damage     string `json:"damage,omitempty"` // what is damaged in the stores
	Bytes      int64  `json:"bytes"`            // read from the stores and from files
	Messages   int64  `json:"messages"`         // compared with a primary
	Checked    int    `json:"checked"`          // workspaces
	Workspaces int    `json:"workspaces"`

	Results []ScrubResult `json:"results,omitempty"` // only once it is done
}

// ScrubResult describes one cell's copy of a workspace.
type ScrubResult struct {
	Workspace  topology.WorkspaceID `json:"workspace"`
	Generation topology.Generation  `json:"generation"`
	Standby    topology.StandbyID   `json:"standby,omitempty"`  // set if the copy was compared with the primary's
	Repaired   int                  `json:"repaired,omitempty"` // chunks of files, and directory rows
	Lost       string               `json:"lost,omitempty"`     // the files that no other copy could repair
	Differs    string               `json:"differs,omitempty"`  // a difference that no checksum decides
	Diverged   bool                 `json:"diverged,omitempty"` // the difference is in messages, so only a new seeding removes it
	Error      string               `json:"error,omitempty"`    // why the copy could not be checked
}

// CopyPosition says how much of a workspace a cell has.
type CopyPosition struct {
	Holding
	// Complete means that the copy was consistent at some time, so that it can be promoted.
	Complete bool   `json:"complete,omitempty"`
	Changes  uint64 `json:"changes"`             // the sum of the latest revs of its channels
	LatestUS int64  `json:"latest_us,omitempty"` // the time of the latest of them
}
