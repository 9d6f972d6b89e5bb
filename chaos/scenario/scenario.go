// Package scenario defines drill files. It parses and validates them, and generates random ones.
package scenario

import (
	_ "embed" // for the example
	"slices"
	"strconv"
	"strings"
	"time"

	"parley/internal/server/faults"
)

// Example is a commented drill file.
//
//go:embed example.yaml
var Example string

// Drill is a parsed drill file. docs/operations/drills.md describes its keys.
type Drill struct {
	Name        string `yaml:"name"`
	Description string `yaml:"description,omitempty"`
	// ConfigDir limits signals to the local processes whose config file is in this directory.
	ConfigDir       string        `yaml:"config_dir,omitempty"`
	Load            Load          `yaml:"load"`
	SteadyState     SteadyState   `yaml:"steady_state"`
	Faults          []Fault       `yaml:"faults"`
	Abort           Abort         `yaml:"abort"`
	Budgets         Budgets       `yaml:"budgets"`
	RecoveryTimeout time.Duration `yaml:"recovery_timeout"`

	// Dir is the working directory of the drill's commands.
	Dir string `yaml:"-"`
}

// Load describes the canary workspaces and their users.
type Load struct {
	Cells          []string `yaml:"cells,omitempty"` // one canary each; empty = all active cells
	Users          int      `yaml:"users"`           // per canary
	Channels       int      `yaml:"channels"`        // per canary
	PostsPerSecond float64  `yaml:"posts_per_second"`
	Standby        string   `yaml:"standby"` // none, auto or a cell
	ControlCell    string   `yaml:"control_cell,omitempty"`
	// FilesAndRevocations also uploads files and deactivates users, and checks both.
	FilesAndRevocations bool `yaml:"files_and_revocations,omitempty"`
}

// NoStandby is the default standby policy of a canary.
const NoStandby = "none"

// Members returns the number of users in each channel: two thirds, or all if there is one channel.
func (l Load) Members() int {
	if l.Channels == 1 {
		return l.Users
	}
	return (2*l.Users + 2) / 3
}

// SteadyState is what must hold before the first fault and after the recovery.
type SteadyState struct {
	For        time.Duration `yaml:"for"`
	MaxLatency time.Duration `yaml:"max_latency"`
	Commands   []Command     `yaml:"commands,omitempty"`
}

// Abort holds the conditions that end a drill early. Zero values and nil pointers disable them.
type Abort struct {
	Pause              time.Duration `yaml:"pause"`
	FailedPosts        *int          `yaml:"failed_posts,omitempty"`
	UnservedWorkspaces *int          `yaml:"unserved_workspaces,omitempty"`
	Commands           []Command     `yaml:"commands,omitempty"`
}

// Budgets limits the effect of the faults. Zero values and nil pointers are not checked.
type Budgets struct {
	PauseP99           time.Duration `yaml:"pause_p99,omitempty"`
	PauseMax           time.Duration `yaml:"pause_max,omitempty"`
	Connect            time.Duration `yaml:"connect,omitempty"`
	ControlPlaneOutage time.Duration `yaml:"control_plane_outage,omitempty"`
	ControlGroup       time.Duration `yaml:"control_group,omitempty"`
	FailedPosts        *int          `yaml:"failed_posts,omitempty"`
	ClosedSockets      *int          `yaml:"closed_sockets,omitempty"`
}

// Action is the kind of a fault.
type Action string

// Actions.
const (
	Kill           Action = "kill"
	Terminate      Action = "terminate"
	Pause          Action = "pause"
	Move           Action = "move"
	Drain          Action = "drain"
	Failover       Action = "failover"
	TransferLeader Action = "transfer_leader"
	RunCommand     Action = "command"
	// Rollback restarts a cell on an earlier copy of its data directory.
	Rollback Action = "rollback"
	// RollbackMachine also rolls back the machine's etcd and Raft log.
	RollbackMachine Action = "rollback_machine"
	// Corrupt restarts a cell after flipping a byte of its data, or of any file of its machine.
	Corrupt Action = "corrupt"
	// FillDisk takes all free space of a machine's disk.
	FillDisk Action = "fill_disk"
	// BlockInbound drops the connections that other machines open to a machine. Its own and its users' still work.
	BlockInbound Action = "block_inbound"
	// SlowDisk, StarvedCPU, PacketLoss, Delay and Partition are the other kinds of package faults.
	SlowDisk   Action = "slow_disk"
	StarvedCPU Action = "starved_cpu"
	PacketLoss Action = "packet_loss"
	Delay      Action = "delay"
	Partition  Action = "partition"
	// WaitForStandbys injects nothing. It waits until every canary has a ready standby.
	WaitForStandbys Action = "wait_for_standbys"
)

// FileKinds returns the kinds of file that Corrupt can damage. Only a machine has raft and etcd.
func FileKinds() []string {
	return []string{"table", "wal", "manifest", "directory", "file", "index", "raft", "etcd", "config"}
}

// OnMachines reports whether a machine injects the action into itself.
func (a Action) OnMachines() bool { return slices.Contains(faults.Kinds(), faults.Kind(a)) }

// OfNetwork reports whether the action affects a machine's packets.
func (a Action) OfNetwork() bool { return faults.Kind(a).OfNetwork() }

// Signals reports whether the runner can inject the action with a signal to a local process.
func (a Action) Signals() bool { return a == Pause || a.Restarts() }

// Restarts reports whether the action ends a local process, which must then be started again.
func (a Action) Restarts() bool { return a == Kill || a == Terminate || a.Damages() }

// Damages reports whether the action destroys a copy of the data in a cell.
func (a Action) Damages() bool { return a.RollsBack() || a == Corrupt }

// RollsBack reports whether the action restores an earlier copy of a directory.
func (a Action) RollsBack() bool { return a == Rollback || a == RollbackMachine }

// NeedsThrowaway reports whether the fault may run only on a cluster that the drill has created.
func (f Fault) NeedsThrowaway() bool {
	return f.Do == RollbackMachine || f.Do == Corrupt || f.Do == FillDisk || f.DuringRecovery
}

// Strength returns what a machine must know to inject the fault, except for its ID.
func (f Fault) Strength() faults.Fault {
	return faults.Fault{Kind: faults.Kind(f.Do), For: f.For, Percent: f.Percent, Stall: f.Stall, Latency: f.Latency}.WithDefaults()
}

// Fault is one entry of the timeline.
type Fault struct {
	Name string `yaml:"name,omitempty"`
	// At is the offset from the start of the timeline. If it is nil, the fault starts when the previous
	// one has been reverted and the canaries' standbys are ready.
	At       *time.Duration `yaml:"at,omitempty"`
	Do       Action         `yaml:"do"`
	Target   *Selector      `yaml:"target,omitempty,flow"`
	For      time.Duration  `yaml:"for,omitempty"`
	Repeat   int            `yaml:"repeat,omitempty"`
	To       string         `yaml:"to,omitempty"`
	ToRegion string         `yaml:"to_region,omitempty"`
	Inject   Command        `yaml:"inject,omitempty,flow"`
	Verify   Command        `yaml:"verify,omitempty,flow"`
	Revert   Command        `yaml:"revert,omitempty,flow"`
	Timeout  time.Duration  `yaml:"timeout,omitempty"`
	// Percent, Stall and Latency are as in faults.Fault.
	Percent int           `yaml:"percent,omitempty"`
	Stall   time.Duration `yaml:"stall,omitempty"`
	Latency time.Duration `yaml:"latency,omitempty"`
	// File limits Corrupt to one of FileKinds.
	File string `yaml:"file,omitempty"`
	// DuringRecovery starts the fault together with the revert of the previous one.
	DuringRecovery bool `yaml:"during_recovery,omitempty"`
	// BootOrder lists names or regions. Their targets restart in that order, BootDelay apart, and the others last.
	BootOrder []string      `yaml:"boot_order,omitempty,flow"`
	BootDelay time.Duration `yaml:"boot_delay,omitempty"`

	// Line is the fault's line in the drill file.
	Line int `yaml:"-"`
}

// Roles of the nodes that a selector can match.
const (
	RoleCell    = "cell"
	RoleEdge    = "edge"
	RoleControl = "control"
	RoleEtcd    = "etcd"
	// RoleMachine is a joined `parley serve`, such as a replica.
	RoleMachine = "machine"
)

// Canary stands for the drill's canary workspaces in Selector.OwnerOf and Selector.StandbyOf.
const Canary = "canary"

// Selector chooses the targets of a fault. A node must match all fields that are set.
type Selector struct {
	Role      string `yaml:"role,omitempty"`
	Name      string `yaml:"name,omitempty"`
	Cell      string `yaml:"cell,omitempty"`
	Region    string `yaml:"region,omitempty"`
	Zone      string `yaml:"zone,omitempty"`
	Leader    *bool  `yaml:"leader,omitempty"`
	OwnerOf   string `yaml:"owner_of,omitempty"`
	StandbyOf string `yaml:"standby_of,omitempty"`
	Count     Count  `yaml:"count,omitempty"`
}

// Count is the number of matching nodes that a fault hits.
type Count int

// All selects every matching node.
const All Count = -1

// String lists the fields that are set, as in the drill file.
func (s Selector) String() string {
	leader := ""
	if s.Leader != nil {
		leader = strconv.FormatBool(*s.Leader)
	}
	var set []string
	for _, f := range [][2]string{
		{"role", s.Role},
		{"name", s.Name},
		{"cell", s.Cell},
		{"region", s.Region},
		{"zone", s.Zone},
		{"leader", leader},
		{"owner_of", s.OwnerOf},
		{"standby_of", s.StandbyOf},
	} {
		if f[1] != "" {
			set = append(set, f[0]+": "+f[1])
		}
	}
	return "{" + strings.Join(set, ", ") + "}"
}

// DefaultTimeout bounds the injection of a fault, and its revert.
const DefaultTimeout = 2 * time.Minute

// Defaults returns a drill without a name or faults.
func Defaults() Drill {
	return Drill{
		Load:            Load{Users: 12, Channels: 4, PostsPerSecond: 20, Standby: NoStandby},
		SteadyState:     SteadyState{For: 5 * time.Second, MaxLatency: 2 * time.Second},
		Abort:           Abort{Pause: 2 * time.Minute},
		RecoveryTimeout: 3 * time.Minute,
	}
}

// Planned returns the length of the timeline, without the time that injections and reverts take.
func (d *Drill) Planned() (total time.Duration) {
	var end time.Duration
	for _, f := range d.Faults {
		if f.At != nil {
			end = *f.At
		}
		end += f.For * time.Duration(max(f.Repeat, 1))
		total = max(total, end)
	}
	return total
}
