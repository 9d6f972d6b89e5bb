package cellapi

import (
	"time"

	"parley/internal/topology"
)

// PathProbe takes a Probe from an edge or the control plane, waits for a durable write, and returns a ProbeResult.
// The probes also carry the edges' reports to the leader, and its evacuations to the edges, so that an edge never
// calls the control plane. Release 0.3.0 does not serve it.
const PathProbe = "/internal/v1/probe"

// MaxProbeBytes limits a Probe and a ProbeResult.
const MaxProbeBytes = 8 << 20

// Probe is the request of PathProbe.
type Probe struct {
	Edge      *EdgeReport `json:"edge,omitempty"`      // from an edge
	Evacuated *Evacuated  `json:"evacuated,omitempty"` // from the leader
}

// ProbeResult is the response of PathProbe.
type ProbeResult struct {
	Write   time.Duration `json:"write_ns,omitempty"` // how long the write took, or has taken so far
	Packets Packets       `json:"packets,omitzero"`   // the gateway's, on the probe's connection

	Evacuated *Evacuated `json:"evacuated,omitempty"` // for an edge; nil if no leader has sent any recently

	// For the leader:
	Process string         `json:"process,omitempty"` // its name within the cell
	Report  *ProcessReport `json:"report,omitempty"`
	Edges   []EdgeReport   `json:"edges,omitempty"` // those that have arrived since its previous probe
}

// Packets holds the totals of one end of a connection. The difference from the other end's is the loss. QUIC's own count omits
// most of that on a quiet connection.
type Packets struct {
	Sent     uint64 `json:"sent"`
	Received uint64 `json:"received"`
}

// Evacuated lists the gateways and edges that users should leave.
type Evacuated struct {
	Gateways []GatewayRef      `json:"gateways,omitempty"`
	Edges    []topology.EdgeID `json:"edges,omitempty"`
	Age      time.Duration     `json:"age_ns,omitempty"` // since the leader sent it
}

// GatewayRef names a gateway, or any gateway of a cell if ID is empty.
type GatewayRef struct {
	Cell topology.CellID    `json:"cell"`
	ID   topology.GatewayID `json:"id,omitempty"`
}

// EdgeReport is what an edge has observed.
type EdgeReport struct {
	ID     topology.EdgeID `json:"id"`
	Age    time.Duration   `json:"age_ns,omitempty"`
	Report ProcessReport   `json:"report"`
	// Sockets is the number of its clients.
	Sockets int `json:"sockets,omitempty"`
	// Waits has the workspaces whose users have waited recently. Only some of an edge's reports have it.
	Waits map[topology.WorkspaceID]Slowness `json:"waits,omitempty"`
}

// ProcessReport is what a process has observed of its peers, and what may explain its own slowness.
type ProcessReport struct {
	Paths []PathReport `json:"paths,omitempty"`

	Uptime  time.Duration `json:"uptime_ns"`
	Starved Slowness      `json:"starved,omitzero"`  // it did not get a processor
	Busy    Slowness      `json:"busy,omitzero"`     // it waited behind its own work
	Writing bool          `json:"writing,omitempty"` // it writes enough to slow down a disk

	// Only for a process with a gateway:
	Store          Slowness `json:"store,omitzero"`       // writes to the message log
	OnEngines      bool     `json:"on_engines,omitempty"` // that log is in an engine
	StoreError     string   `json:"store_error,omitempty"`
	FileStoreError string   `json:"file_store_error,omitempty"`
}

// PathReport is what a caller has observed of its calls to a gateway.
type PathReport struct {
	To      GatewayRef    `json:"to"`
	Slow    Slowness      `json:"slow,omitzero"`
	Failing time.Duration `json:"failing_ns,omitempty"` // how long a call has had no response

	Loss       float64  `json:"loss,omitempty"`        // the share of the caller's recent packets that were lost
	ReturnLoss float64  `json:"return_loss,omitempty"` // likewise of the gateway's
	Lossy      Slowness `json:"lossy,omitzero"`        // the periods in which a probe lost a packet
	Posts      Posts    `json:"posts,omitzero"`        // only from an edge
}

// Posts counts recent posts, and those among them that took 200 ms or longer.
type Posts struct {
	All  int `json:"all"`
	Slow int `json:"slow"`
}

// Plus returns the sum of two counts.
func (p Posts) Plus(o Posts) Posts { return Posts{All: p.All + o.All, Slow: p.Slow + o.Slow} }

// The windows of a Slowness.
const (
	ShortWindow   = 10 * time.Second
	LongestWindow = 30 * time.Second
	LongWindow    = time.Minute
)

// Slowness sums up recent waits. The zero value means that there were none.
type Slowness struct {
	Short   time.Duration `json:"short_ns,omitempty"`   // time spent waiting in the last ShortWindow
	Long    time.Duration `json:"long_ns,omitempty"`    // likewise in the last LongWindow
	Longest time.Duration `json:"longest_ns,omitempty"` // the longest wait in the last LongestWindow
	Ago     time.Duration `json:"ago_ns,omitempty"`     // since the latest wait that counts in Long
}
