package failover

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"parley/controlplane/state"
	"parley/internal/backoff"
	"parley/internal/wire/cellapi"
)

// Delays between orders that have failed or whose work is still in progress.
const (
	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = time.Second
)

// A standby joins only if its lag is within these limits, because writes wait while it catches up.
const (
	maxJoinBacklog     = 1000
	maxJoinFileBacklog = 32 << 20
)

// Known is what the current leader has learned about one workspace. None of it is needed for safety.
type Known struct { //nolint:recvcheck // it is passed by value, and only the methods that change it take a pointer
	Version uint64 // the assignment that Pass, Retries, Retaining and Proposals belong to
	Pass    uint64 // the value for cellapi.AssignmentOrder.Pass

	Retries    map[string]Retry         // by cell
	Retaining  map[string]bool          // the cells that have stored a provisional order
	Rewindable map[string]bool          // those whose copy can become the standby
	Proposals  map[state.Type]time.Time // when a step that did not apply may be proposed again
	Refused    string                   // why no standby could be attached

	Standby uint64                  // ID of the standby that State describes
	State   cellapi.AssignmentState // its latest response
	Heard   time.Time
	// Advanced is when a response last showed that the standby was seeding or catching up without an error.
	Advanced time.Time

	Admitted   uint64    // ID of the latest standby that the primary has stored
	AdmittedAt time.Time // when this leader first saw that
}

// Observe records when the primary has stored r's newest standby.
func (k *Known) Observe(r state.Replication, now time.Time) {
	if b := r.Newest(); b.ID != k.Admitted && r.Applied >= b.ID {
		k.Admitted, k.AdmittedAt = b.ID, now
	}
}

// Retry schedules the next order to one cell.
type Retry struct {
	At    time.Time
	Delay time.Duration
	Error string // why the last order failed, if it did
}

// For returns k for planning an assignment version. A new version gets a new pass and is delivered
// without delay.
func (k Known) For(version uint64) Known {
	if k.Pass == 0 || k.Version != version {
		k.Version, k.Pass, k.Refused = version, newPass(), ""
		k.Retries, k.Retaining, k.Proposals = map[string]Retry{}, map[string]bool{}, map[state.Type]time.Time{}
		k.Rewindable = map[string]bool{}
	}
	return k
}

func newPass() uint64 {
	const limit = 1<<53 - 1 // exact in every JSON implementation
	return 1 + rand.Uint64N(limit)
}

// Current returns the standby's latest response if it is for r's version.
func (k Known) Current(r state.Replication) cellapi.AssignmentState {
	if k.State.Version != r.Version {
		return cellapi.AssignmentState{}
	}
	return k.State
}

// Learn records the outcome of an order, and reports whether Raft should record that the cell has
// stored it. It ignores an order for another version than k's.
func (k *Known) Learn(a Action, res cellapi.AssignmentState, err error, now time.Time) (stored bool) {
	if a.Order.Version != k.Version {
		return false
	}
	retry := Retry{Delay: backoff.Policy{First: minRetryDelay, Max: maxRetryDelay}.After(k.Retries[a.Cell].Delay)}
	if retry.At = now.Add(retry.Delay); err != nil {
		retry.Error = err.Error()
	} else {
		retry.Error = refusal(a, res)
	}
	k.Retries[a.Cell] = retry
	if retry.Error != "" {
		if res.Diverged { // the cell lacks the copy to rewind
			k.State = cellapi.AssignmentState{Version: k.Version, Diverged: true}
		}
		return false
	}
	if a.Provisional && res.Role == cellapi.RoleRetained {
		k.Retaining[a.Cell], k.Rewindable[a.Cell] = true, res.Rewindable
		return false
	}
	if res.Role == cellapi.RoleStandby && !a.Outgoing {
		if k.Standby == uint64(a.Order.Standby.ID) && advances(k.State, res) {
			k.Advanced = now
		}
		k.Standby, k.State, k.Heard = uint64(a.Order.Standby.ID), res, now
		if res.Passed == k.Pass && (!res.Seeded || a.Order.Standby.Status == cellapi.StandbyDegraded && lags(res.Copy)) {
			k.Pass = newPass()
		}
	}
	return true
}

// advances reports whether a standby that had data left to copy has copied more of it. One that has caught up also
// copies new changes, but that brings it no closer to being ready.
func advances(before, after cellapi.AssignmentState) bool {
	b, a := before.Copy, after.Copy
	if b == nil || a == nil || a.Trouble != "" || before.Seeded && !lags(b) {
		return false
	}
	return a.Bytes > b.Bytes || a.Rows > b.Rows || a.Changes > b.Changes || a.ReadState > b.ReadState ||
		a.FileBytesBehind < b.FileBytesBehind || a.Waiting < b.Waiting
}

func lags(c *cellapi.CopyProgress) bool {
	return c != nil && (c.Behind > maxJoinBacklog || c.FileBytesBehind > maxJoinFileBacklog)
}

// refusal returns why a response does not confirm its order, or "" if it does.
func refusal(a Action, res cellapi.AssignmentState) string {
	want := cellapi.RoleNone
	switch {
	case a.Cell == string(a.Order.Primary):
		want = cellapi.RolePrimary
	case a.Cell == string(a.Order.Standby.Cell):
		want = cellapi.RoleStandby
	case a.Order.Retain && res.Role != cellapi.RoleNone: // a cell without data has nothing to retain
		want = cellapi.RoleRetained
	}
	if res.Version == a.Order.Version && res.Role == want {
		return ""
	}
	return cmp.Or(res.Error, fmt.Sprintf("it has role %q at version %d instead of role %q at version %d", res.Role, res.Version, want, a.Order.Version))
}

// Progress is the live state of a workspace whose standby is not ready, or whose assignment has not
// reached all of its cells.
type Progress struct {
	State cellapi.AssignmentState // the standby's latest response
	At    time.Time               // of that response; zero if there is none
	Error string                  // why no standby is attached, or the last delivery error
	// Refused means that Error is why no new standby can be placed.
	Refused bool
	// Advanced is as in Known.
	Advanced time.Time
}

// progress returns the part of k that concerns the current standby and primary.
func (k Known) progress(primary string, standby state.Standby) Progress {
	p := Progress{Error: k.Refused, Refused: k.Refused != ""}
	if standby.Cell != "" && k.Standby == standby.ID {
		p.State, p.At, p.Advanced = k.State, k.Heard, k.Advanced
	}
	for _, cell := range []string{primary, standby.Cell} {
		if text := k.Retries[cell].Error; text != "" && p.Error == "" {
			p.Error = "cell " + cell + ": " + text
		}
	}
	return p
}
