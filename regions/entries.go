package regions

import (
	"time"

	"parley/internal/auth/token"
	"parley/internal/checkpoint"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Gateway is a live gateway process of a cell.
type Gateway struct {
	ID          topology.GatewayID   `json:"id"`
	Cell        topology.CellID      `json:"cell"`
	Zone        string               `json:"zone,omitempty"`
	LinkAddr    string               `json:"link_addr"` // accepts QUIC links from edges
	APIAddr     string               `json:"api_addr"`  // HTTP/3
	Incarnation topology.Incarnation `json:"incarnation"`
	// Draining makes edges prefer other gateways. Parley's own gateways leave it false and notify
	// the connected edges directly.
	Draining bool `json:"draining,omitempty"`
}

// Server is a live channel server of a cell.
type Server struct {
	ID          topology.ServerID    `json:"id"`
	Cell        topology.CellID      `json:"cell"`
	Incarnation topology.Incarnation `json:"incarnation"`
	// Addr is the TCP address for the cell's other processes; empty in a single-process cell.
	Addr string `json:"addr,omitempty"`
}

// Edge is an edge proxy that clients may connect to.
type Edge struct {
	ID     topology.EdgeID   `json:"id"`
	Region topology.RegionID `json:"region"`
	Zone   string            `json:"zone,omitempty"`
	URL    string            `json:"url"`
	// MachineURL reaches only this edge; empty if it has no name of its own.
	MachineURL string `json:"machine_url,omitempty"`
	// RelayAddr is the TCP address at which the edge relays for other edges; empty if it does not.
	RelayAddr string `json:"relay_addr,omitempty"`
	// Probes means that the edge reports to the gateways, which release 0.3.0 does not; see cellapi.PathProbe.
	Probes bool `json:"probes,omitempty"`
}

// Cell is a cell's record as published by the control plane.
type Cell struct {
	ID     topology.CellID   `json:"id"`
	Region topology.RegionID `json:"region"`
	State  string            `json:"state"` // set by the control plane, such as active or cordoned
	// Gateways are those that the control plane leader last saw registered in the cell's region.
	// Edges in other regions use them to reach the cell.
	Gateways []Gateway `json:"gateways,omitempty"`
	// Store is the only store that the cell may serve from. It is empty if any store is allowed.
	Store StoreID `json:"store,omitempty"`
	// Retired lists the stores of lost cells that were removed under this name.
	Retired []StoreID `json:"retired,omitempty"`
	// Rollback is the ID of the latest rollback of the cell's store that the control plane has handled.
	Rollback int64 `json:"rollback,omitempty"`
	// Discard is a damaged store that the cell must replace with an empty one.
	Discard StoreID `json:"discard,omitempty"`
}

// CellRemoved is the State of a lost cell that an operator has removed. Its record stays published
// so that a process that returns with a retired store does not serve.
const CellRemoved = "removed"

// Load is the load report of a cell or of one of its processes.
type Load struct {
	Cell topology.CellID `json:"cell"`
	// Process names the reporting process; empty in a single-process cell.
	Process        string         `json:"process,omitempty"`
	Connections    int            `json:"connections"`
	PostsPerS      float64        `json:"posts_per_s"`
	DeliveriesPerS float64        `json:"deliveries_per_s"`
	SearchesPerS   float64        `json:"searches_per_s,omitempty"`
	BytesPerS      float64        `json:"bytes_per_s"`
	Workspaces     int            `json:"workspaces"`
	BytesStored    int64          `json:"bytes_stored,omitempty"`
	Top            []TopWorkspace `json:"top,omitempty"`
	At             time.Time      `json:"at"`
	// Whole is set if BytesStored is known and DeliveriesPerS counts recipients. Older builds count
	// deliveries per edge, and a cell that has just started has not measured its storage yet.
	Whole bool `json:"whole,omitempty"`
	// Store is the store that the process has opened. It is empty for older builds, and for a store
	// that has lost a part.
	Store StoreID `json:"store,omitempty"`
	// Embedded is set if the process keeps all its data in its data directory.
	Embedded bool `json:"embedded,omitempty"`
	// StoreFault is the reason why the process refuses to serve from its store. In a cell's summed
	// report, it is set only if all processes refuse.
	StoreFault string `json:"store_fault,omitempty"`
	// Rollback is set if the fault is that the store was rolled back.
	Rollback checkpoint.Rollback `json:"rollback,omitzero"`
	// Locked lists the workspaces that are locked for review.
	Locked []topology.WorkspaceID `json:"locked,omitempty"`
	// Replaced lists the data that the cell retains after restores have replaced it there.
	Replaced []cellapi.ReplacedCopy `json:"replaced,omitempty"`
	// Refusing lists the processes that have a store fault, in a cell's summed report.
	Refusing []string `json:"-"`
	// Processes lists the others.
	Processes []string `json:"-"`

	// Older builds report none of the fields below.
	PeriodS float64 `json:"period_s,omitempty"` // the time that the rates cover, up to At
	Cores   int     `json:"cores,omitempty"`    // of the processes that run gateways
	Usage   Usage   `json:"usage,omitzero"`     // of all workspaces

	Version string `json:"version,omitempty"` // of the release; empty for 0.3.0
	// MixedVersions is set in a cell's summed report if its processes report different versions.
	MixedVersions bool `json:"-"`

	Damage    string `json:"damage,omitempty"`     // the first corruption that the process has found in its embedded stores
	Repaired  string `json:"repaired,omitempty"`   // the latest repair of damaged data, for a day
	FreeBytes *int64 `json:"free_bytes,omitempty"` // on their disk
	LowSpace  bool   `json:"low_space,omitempty"`  // that is too little for uploads

	// UnhealthyEngines lists the databases that fail their health check, in order of name.
	UnhealthyEngines []string `json:"unhealthy_engines,omitempty"`
	// EngineErrors holds the error of the latest check of those databases, by name.
	EngineErrors map[string]string `json:"engine_errors,omitempty"`
	// Offboarding says for each workspace why SCIM or LDAP cannot deactivate users, if that is so.
	Offboarding map[topology.WorkspaceID]string `json:"offboarding,omitempty"`
	// FailingJobs holds the latest error of each background job that keeps failing, by name.
	FailingJobs map[string]string `json:"failing_jobs,omitempty"`
	// FileStoreRefusal is set if another cluster owns the file store.
	FileStoreRefusal string `json:"file_store_refusal,omitempty"`
	// Protections says which of the protections that package placement names the cell provides. A missing key
	// means that the cell's build does not report it.
	Protections map[string]bool `json:"protections,omitempty"`
	// BackupMarker is set if continuous backup is off although it was on earlier. It names the file that records this.
	BackupMarker string `json:"backup_marker,omitempty"`
}

// TopWorkspace is one of the busiest workspaces of a cell.
type TopWorkspace struct {
	Workspace   topology.WorkspaceID `json:"workspace"`
	Connections int                  `json:"connections"`
	PostsPerS   float64              `json:"posts_per_s"`
	BytesPerS   float64              `json:"bytes_per_s"`

	SearchesPerS   float64 `json:"searches_per_s,omitempty"`
	DeliveriesPerS float64 `json:"deliveries_per_s,omitempty"`
	BytesStored    int64   `json:"bytes_stored,omitempty"`
	Usage          Usage   `json:"usage,omitzero"`
}

// maxTop bounds Load.Top, so that a report stays below about 30 kB.
const maxTop = 50

// Contents holds all of a Table's entries except routes and limits, typically a few hundred.
type Contents struct {
	Index    uint64 // the Raft index that the published entries reflect
	Gateways []Gateway
	Servers  []Server
	Live     []Edge // edges registered in this region
	Edges    []Edge // the published edges of all regions
	Keys     []token.Key
	Cells    []Cell
	Loads    []Load
}
