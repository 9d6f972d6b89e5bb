package state

import (
	"encoding/json"
	"slices"
)

// upgradeKey is the shared value that holds the latest Upgrade. It has no entry type of its own, so that every version
// on either side of an upgrade can apply and keep it.
const upgradeKey = "upgrade"

// States of an upgrade.
const (
	UpgradeRunning   = "running"
	UpgradeFinished  = "finished"
	UpgradeFailed    = "failed"
	UpgradeCancelled = "cancelled"
)

// Upgrade is a rolling restart of machines with the version that is installed on them. Times are in µs. Leaders of two
// versions continue the same record, so its fields must keep their meaning.
type Upgrade struct {
	State        string   `json:"state"`
	Version      string   `json:"version"`
	Previous     []string `json:"previous"` // versions
	Rollback     bool     `json:"rollback,omitempty"`
	FormatChange bool     `json:"format_change,omitempty"`
	Actor        string   `json:"actor"`
	Began        int64    `json:"began"`
	Ended        int64    `json:"ended,omitempty"`
	Failure      string   `json:"failure,omitempty"`

	MinHealthyTime  int64 `json:"min_healthy_time"`
	HealthyDeadline int64 `json:"healthy_deadline"`
	AllowDowntime   bool  `json:"allow_downtime,omitempty"`
	// The problems, and the number of workspaces without a ready standby, that the cluster had at the start.
	KnownProblems []string `json:"known_problems,omitempty"`
	Unprotected   int32    `json:"unprotected,omitempty"`

	Done    []string       `json:"done,omitempty"`
	Current UpgradeRestart `json:"current,omitzero"`
	Pending []string       `json:"pending,omitempty"`
	Since   int64          `json:"since"` // when Current began, or the wait for the next one

	Revision uint64 `json:"-"` // of the shared value; 0 if there is none
}

// UpgradeRestart is the restart of one machine. It names the processes, so that a new leader does not repeat it.
type UpgradeRestart struct {
	Machine    string `json:"machine"`
	OldProcess string `json:"old_process"`
	NewProcess string `json:"new_process,omitempty"`
}

// Running reports whether the leader continues the upgrade.
func (u Upgrade) Running() bool { return u.State == UpgradeRunning }

// Includes reports whether the upgrade restarts a machine, or has done so.
func (u Upgrade) Includes(machine string) bool {
	return u.Current.Machine == machine || slices.Contains(u.Done, machine) || slices.Contains(u.Pending, machine)
}

// Change returns the change that stores u, unless the record was modified since u was read.
func (u Upgrade) Change() SharedChange {
	value, _ := json.Marshal(u) //nolint:errchkjson // it has only strings, numbers and booleans
	return SharedChange{Key: upgradeKey, Value: value, Expected: &u.Revision}
}

// Upgrade returns the latest upgrade. Its State is empty if there was none.
func (s *State) Upgrade() (u Upgrade) {
	stored := s.Shared[upgradeKey]
	_ = json.Unmarshal(stored.Value, &u) // it fails if there is none
	u.Revision = stored.Version
	return u
}
