// Package failpoint injects faults at named points in Parley's code. It is active only with the
// failpoints build tag; in other builds its functions are no-ops with no runtime cost.
//
// A failpoint has a name ("channel.commit") and an instance (a channel server or gateway ID), so
// that a fault can target one of several components in a process. Failpoints are configured through
// Handler.
package failpoint

import "errors"

// ErrCrash is the context cancellation cause that simulates a crash: the component drops its
// connections without releasing or flushing anything.
var ErrCrash = errors.New("crash injected by a drill")

// Failpoint names.
const (
	ChannelCommit  = "channel.commit"  // before the write to the store
	ChannelConfirm = "channel.confirm" // after the write, before the fencing token check
	ChannelShow    = "channel.show"    // after the fencing token check, before any ack or event is sent
	ChannelParked  = "channel.parked"  // after a local commit or recovery, before the standby is asked to confirm it
	ChannelRelease = "channel.release" // after the standby's confirmation, before the changes become visible
	ChannelAdopt   = "channel.adopt"   // after copied changes are admitted, before they are compared and staged
	ChannelPublish = "channel.publish" // when a change's event is published; supports drop
	ChannelBeacon  = "channel.beacon"  // when a beacon is published; supports drop
	ChannelPing    = "channel.ping"    // before a ping response
	ChannelLook    = "channel.look"    // before a server reconciles its shard ownership
	RosterNotice   = "roster.notice"   // when a user is notified of a membership change; supports drop
	DirectoryMove  = "directory.move"  // after a step of a move is committed and visible, before the write returns
	RaftAppend     = "raft.append"     // before a write to the Raft log
	DiskRoom       = "disk.room"       // an injected error simulates a full disk
	LeaseRenew     = "lease.renew"     // when a simulated component renews its lease
)

// Mutant names. A mutant is a deliberate protocol bug, enabled to verify that the simulation
// detects it.
const (
	NoFenceRead  = "mutant.no-fence-read"  // a commit skips the fencing token check
	NoSeal       = "mutant.no-seal"        // a shard takeover does not seal the log beyond its tail
	PublishEarly = "mutant.publish-early"  // changes are published before they are committed
	ResumeAhead  = "mutant.resume-ahead"   // an edge resumes a session one rev too far
	NoBeacon     = "mutant.no-beacon"      // gateways ignore beacons
	TrustOldLink = "mutant.trust-old-link" // an edge accepts a session's events from any link

	// Mutants of workspace moves.
	OpenDoor     = "mutant.open-door"     // a group commit includes requests admitted before the workspace was closed to writes
	LeaveTurns   = "mutant.leave-turns"   // closing a workspace to writes does not wait for in-flight commits
	LookOnce     = "mutant.look-once"     // reads and read position updates respond without rechecking that the cell still serves the workspace
	LeaveRows    = "mutant.leave-rows"    // the directory is not compared again after the initial copy
	WriteClosing = "mutant.write-closing" // a closed directory accepts new changes
	OldKeys      = "mutant.old-keys"      // outbox entries use the same keys in every cell
	LeaveMarks   = "mutant.leave-marks"   // the final copy of read positions from a fenced workspace is skipped
	NoTracking   = "mutant.no-tracking"   // shard owners do not record which channels changed
	CachedFence  = "mutant.cached-fence"  // a cell uses its cached workspace row until its own write of the fence returns
)

// Order is a fault injection rule: it selects a failpoint and the action to perform there.
type Order struct {
	Name string `json:"name"`
	Of   string `json:"of,omitempty"` // component ID; "" matches all
	// Do is the action: block (until the rule is removed), delay, error, drop, crash (SIGKILL the
	// whole process) or mutate. Clocks support shift and freeze.
	Do    string `json:"do"`
	For   string `json:"for,omitempty"`   // duration for delay and shift; may be negative
	Count int    `json:"count,omitempty"` // maximum number of hits; 0 means unlimited
}

// Everywhere is the Order.Name that matches all failpoints of a component. It is used to simulate a
// process pause.
const Everywhere = "*"

// ClockName is the Order.Name that selects a component's clock.
const ClockName = "clock"
