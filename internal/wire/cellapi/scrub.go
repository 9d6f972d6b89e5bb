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
	// Compare lists the former copies that a primary compares with its own.
	Compare map[topology.WorkspaceID][]FormerOrder `json:"compare,omitempty"`
	// Quick limits the scrub to the latest change of each channel in those copies.
	Quick bool `json:"quick,omitempty"`
}

// FormerOrder describes a former copy to compare.
type FormerOrder struct {
	Cell    topology.CellID `json:"cell"`
	Version uint64          `json:"version"` // of the assignment that ended its role
	// Standby means that its history may have changes that were never acknowledged.
	Standby bool `json:"standby,omitempty"`
	// Doubted means that any change that only this copy has may have been acknowledged.
	Doubted    bool `json:"doubted,omitempty"`
	RolledBack bool `json:"rolled_back,omitempty"` // its journal does not describe its directory
	Trusted    bool `json:"trusted,omitempty"`     // an operator has decided for the primary where the two differ
}

// FormerResult is the comparison of a former copy with the primary, as of the point where they parted.
type FormerResult struct {
	Cell    topology.CellID `json:"cell"`
	Version uint64          `json:"version"`
	Epoch   topology.Epoch  `json:"epoch"`           // of the primary
	Whole   bool            `json:"whole,omitempty"` // the scrub was not quick
	// Lost describes the changes that only the former copy has, if they may have been acknowledged.
	Lost     string `json:"lost,omitempty"`
	Differs  string `json:"differs,omitempty"`  // as in ScrubResult
	Diverged bool   `json:"diverged,omitempty"` // the copy cannot catch up by the difference
	Error    string `json:"error,omitempty"`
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

	Quick  bool            `json:"quick,omitempty"`  // as in the order; the copy itself was not checked
	Former *[]FormerResult `json:"former,omitempty"` // a pointer, because earlier releases could compare two results with ==
}

// Comparisons returns the results for the former copies.
func (r ScrubResult) Comparisons() []FormerResult {
	if r.Former == nil {
		return nil
	}
	return *r.Former
}

// WithComparison returns r with the result for another former copy.
func (r ScrubResult) WithComparison(f FormerResult) ScrubResult {
	all := append(r.Comparisons(), f)
	r.Former = &all
	return r
}

// CopyPosition says how much of a workspace a cell has.
type CopyPosition struct {
	Holding
	// Complete means that the copy was consistent at some time, so that it can be promoted.
	Complete bool   `json:"complete,omitempty"`
	Changes  uint64 `json:"changes"`             // the sum of the latest revs of its channels
	LatestUS int64  `json:"latest_us,omitempty"` // the time of the latest of them
}
