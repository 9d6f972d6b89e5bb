// Package topology defines the ID and counter types that all other packages share, and is a good
// place to start reading. It imports only the standard library.
package topology

import "hash/fnv"

// IDs are opaque and have distinct types, so that they cannot be mixed up. Workspace, channel and
// user IDs are a letter (W, C, U) followed by a 26-character ULID. Operators choose region, cell,
// edge, gateway and server IDs ("eu", "eu-1", "eu-edge-1", "eu-1-gw-1", "eu-1-cs-1").
type (
	// RegionID names a region, such as "eu".
	RegionID string
	// CellID names a cell. It is unique across regions.
	CellID string
	// EdgeID names an edge proxy.
	EdgeID string
	// GatewayID names a gateway process of a cell.
	GatewayID string
	// ServerID names a channel server of a cell.
	ServerID string
	// NodeID names a control-plane node, a Raft voter.
	NodeID string
	// WorkspaceID identifies a workspace, the unit of tenancy.
	WorkspaceID string
	// ChannelID identifies a channel. It is unique across workspaces.
	ChannelID string
	// UserID identifies a member of one workspace. It is unique across workspaces.
	UserID string
	// MessageID is a ULID that encodes a message's channel and position; see package change.
	MessageID string
	// FileID identifies an uploaded file. It is unique across workspaces.
	FileID string
	// SessionID identifies a client connection. It is unique within an incarnation of an edge.
	SessionID uint64
	// Incarnation distinguishes the runs of a process. It increases with each restart.
	Incarnation uint64
)

// Monotonic counters.
type (
	// Epoch increases when a workspace changes cell. The control plane assigns it through Raft, and
	// it determines which cell owns the workspace.
	Epoch uint64
	// Generation identifies the move, or the creation, that brought a workspace to a cell. It is
	// part of every partition key of the workspace's rows.
	Generation uint64
	// Move identifies a workspace move by the Raft index of its first entry. It becomes the
	// generation of the copy in the target cell.
	Move uint64
	// Timeline increases when a workspace may have lost changes, in a forced failover or a restore.
	// A cursor is valid only on the timeline that issued it.
	Timeline uint64
	// StandbyID identifies one standby of a workspace by the Raft index of the entry that added it.
	StandbyID uint64
	// Token is a shard's fencing token, kept in the message store. It determines which process may
	// write, and is never used outside its cell.
	Token uint64
	// Rev numbers every change of a channel: 1, 2, 3 ….
	Rev uint64
	// Seq numbers the top-level messages of a channel, or the replies of a
	// thread: 1, 2, 3 …
	Seq uint64
	// URev numbers the changes of a user's list of channels.
	URev uint64
)

// Shard is a fixed hash partition of a cell's channels, the unit of ownership
// inside a cell: 0 … Shards-1.
type Shard uint16

// Shards is the number of shards per cell. 128 spreads evenly over a few dozen channel servers and
// keeps all fence rows in one small partition.
const Shards = 128

// ShardOf returns the shard of a channel, which is the same in every cell.
func ShardOf(ch ChannelID) Shard {
	h := fnv.New32a()
	_, _ = h.Write([]byte(ch)) // a hash's Write never fails
	return Shard(h.Sum32() % Shards)
}

// Route maps a workspace to its cell. It is only a hint; the cell decides whether it owns the
// workspace.
type Route struct {
	Workspace WorkspaceID
	Cell      CellID
	Epoch     Epoch
}

// Place identifies one generation of a workspace in a cell's stores. It is part of every partition
// key.
type Place struct {
	Workspace  WorkspaceID
	Generation Generation
}

// ChannelRef names a channel's partition in a cell's stores.
type ChannelRef struct {
	Place
	Channel ChannelID
}

// Shard returns the channel's shard.
func (r ChannelRef) Shard() Shard { return ShardOf(r.Channel) }
