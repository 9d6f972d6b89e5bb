// Package directory stores a cell's workspace metadata: the workspace row, users, channels,
// memberships, and the outbox of membership changes that are not yet in their channel's log.
//
// Invariants:
//
//	D1 Every write to a workspace's data checks the workspace row in the same
//	   transaction, and fails with kind Moved unless the workspace is open at the
//	   writer's generation. A closing workspace only completes its outbox entries.
//	D2 A membership change, its outbox entry and the next urev of every affected
//	   user are written in one transaction.
//	D3 A workspace's epoch never decreases.
//	D4 While a workspace waits for its standby, no transaction returns a result that
//	   depends on data that the standby has not confirmed.
//	D5 After CountChanges, a transaction that changes a workspace succeeds only once the
//	   message log has its change count, which shows later whether the database lost it.
package directory

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"parley/cell/change"
	"parley/internal/checkpoint"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// State determines whether a cell serves a workspace.
type State string

// The workspace states. Order.After defines the transitions during a move.
const (
	StateOpen State = "open"
	// StateClosing means that the workspace is moving out: it is served, but its directory is
	// closed to writes.
	StateClosing State = "closing"
	StateFenced  State = "fenced" // moving out: requests wait until the move commits or aborts
	StateMoved   State = "moved"  // another cell owns the workspace
	StateCopy    State = "copy"   // moving in, being restored, or a standby: not served
	// StateDeleted is permanent for the row's generation, whose data is purged.
	StateDeleted State = "deleted"
)

// Workspace is a cell's local row for a workspace. This row alone determines whether the cell
// serves it.
type Workspace struct {
	ID         topology.WorkspaceID
	Epoch      topology.Epoch
	Generation topology.Generation
	State      State
	Slug, Name string

	Move    topology.Move   // the latest move known to this cell; 0 if none
	Owner   topology.CellID // the owning cell, if it is not this one
	Reader  topology.CellID // the cell that may copy the workspace
	Reading topology.Move   // the move for which Reader has access

	ToolsSince int64 // service tokens issued up to this time (µs) are revoked

	Timeline topology.Timeline
	Assigned uint64          // the version of the latest assignment; 0 if none
	Role     cellapi.Role    // this cell's role under that assignment; empty if none
	Standby  cellapi.Standby // set in the rows of both the primary and the standby
	// Replacement is set in the primary's row while a second standby prepares to take over from the first.
	Replacement cellapi.Standby
	// Rewind is the epoch at which a former copy last had a role, while it can catch up. A former primary may have
	// changes that were never confirmed. They stay invisible until FinishRewind has discarded them, or the copy is
	// promoted or retained for good. A former standby keeps Copied.
	Rewind topology.Epoch
	// Promoting means that the row is fenced at its new epoch until OpenPromoted.
	Promoting bool
	// Swapping means that the row is the source or the target of a move to the standby.
	Swapping bool
	Journal  bool // ReadJournal can list the changed rows
	// Copied is the primary's position that a copy has, or zero while the copy is not consistent.
	// A promoted standby keeps the last one for that epoch. ApplyJournal does not notify other
	// processes, so read it without the cache.
	Copied  Position
	Seeded  bool          // the copy also has the workspace's logs and files
	Restore topology.Move // the latest restore known to this cell; 0 if none
	// Kept is the generation that the running restore has set aside, or 0. See Replicated.
	Kept topology.Generation
}

// Open reports whether the cell serves the workspace.
func (w Workspace) Open() bool { return w.State == StateOpen || w.State == StateClosing }

// Serves reports whether the cell serves the workspace at an epoch.
func (w Workspace) Serves(e topology.Epoch) bool { return w.Open() && w.Epoch == e }

// MayServe reports whether the cell may soon serve the workspace at epoch e. Either the workspace
// is moving in and the caller learned of the commit first, or it is moving out and the move can
// still be aborted, or its promotion has begun.
func (w Workspace) MayServe(e topology.Epoch) bool {
	return w.State == StateFenced && w.Epoch == e || w.State == StateCopy && w.Epoch < e && !w.settled()
}

// settled reports whether no decision about the row is pending. A standby stays a copy
// indefinitely, so requests wait at it only during a swap.
func (w Workspace) settled() bool { return !w.Undecided() || w.IsStandby() && !w.Swapping }

// Undecided reports whether the workspace is moving, so that a request rejected now may soon
// succeed in this or another cell.
func (w Workspace) Undecided() bool {
	return w.State == StateClosing || w.State == StateFenced || w.State == StateCopy
}

// Place returns the workspace ID and generation, which key the workspace's rows.
func (w Workspace) Place() topology.Place {
	return topology.Place{Workspace: w.ID, Generation: w.Generation}
}

// User is a user account in a workspace.
type User struct {
	ID                topology.UserID
	Name, DisplayName string
	Admin             bool // also set for an owner
	Owner             bool
	Guest             bool  // sees only the user's own channels and their members
	Bot               bool  // cannot sign in or have another role than member
	RoleChanged       int64 // time of the latest role change (µs); 0 if there was none
	Inactive          bool
	SignedOut         int64  // tokens issued up to this time (µs) are revoked
	Ended             string // space-separated IDs of recently revoked sign-ins
	Profile           Profile
}

// Channel is a channel's row.
type Channel struct {
	ID           topology.ChannelID
	Number       uint64 // 40 bits, unique in the workspace; part of message ids
	Name, Topic  string
	Private      bool
	Importing    bool // an import is in progress and the channel is hidden
	Deleting     bool // a deletion is in progress; set only by the Channel method
	ImportDigest string
	Origin       string // the channel's ID in the system it was imported from
	CreatedBy    topology.UserID
	CreatedTS    int64 // µs

	Participants UserList // the fixed members of a direct conversation; empty for other channels
	Archived     bool
	Default      bool // new users join automatically
	Announcement bool // only admins and Posters may post top-level messages
	Posters      UserList
	Blocked      bool // an outbox entry with Entry.Blocks is pending; set only by the Channel method

	BookmarksVersion int64 // changes with the bookmarks; 0 if there are none
}

// Membership is a user in a channel.
type Membership struct {
	Channel topology.ChannelID
	// JoinedSeq and JoinedRev are the channel's head when the user joined. Older messages do not
	// count as unread. Until the join is in the channel's log, JoinedSeq is greater than every seq.
	JoinedSeq topology.Seq
	JoinedRev topology.Rev

	Direct bool // the channel is a direct conversation
	Closed bool // the user's sessions do not subscribe to the conversation
	// ClosedSeq and ClosedRev are the conversation's head when it was last closed. It has no later
	// message or reply while Closed is set.
	ClosedSeq topology.Seq
	ClosedRev topology.Rev
}

// Entry is an outbox entry: a membership change that must be appended to its channel's log.
type Entry struct {
	ID       uint64 // increasing; 0 means that there is nothing to do
	Place    topology.Place
	Channel  topology.ChannelID
	Kind     change.Kind
	Author   topology.UserID
	Subjects []topology.UserID
	At       time.Time
	AtRev    topology.Rev // for a deletion, the required head rev; 0 means any
	Settings string       // for an update, chat.ChannelSettings as JSON
	Blocks   bool         // posts to the channel wait until the entry is completed

	LogKey string // the stored idempotency key; empty if Key derives it
}

// Key returns the entry's idempotency key in the channel's log. A log copied from another cell
// contains keys from that cell's counter, which could collide with ours, so the key includes the
// generation. The first generation omits it, to match the keys in existing logs. An entry
// that was copied from a primary keeps the key that it had there.
func (e Entry) Key() string {
	if e.LogKey != "" {
		return e.LogKey
	}
	key := "outbox-" + strconv.FormatUint(e.ID, 10)
	if e.Place.Generation > 1 && !failpoint.Mutant(failpoint.OldKeys) {
		key += "-" + strconv.FormatUint(uint64(e.Place.Generation), 10)
	}
	return key
}

// The values of UserChange.Kind.
const (
	Gained = "gained"
	Lost   = "lost"
)

// UserChange is a change of a user's list of channels.
type UserChange struct {
	URev    topology.URev
	Kind    string // Gained or Lost
	Channel topology.ChannelID
	By      topology.UserID
	At      int64 // µs

	// Direct is set if a direct conversation was opened (Gained) or closed (Lost). It was open for
	// the revs after OpenRev and, for Lost, up to ClosedRev.
	Direct             bool
	OpenRev, ClosedRev topology.Rev
}

// Directory is a cell's metadata store. All databases use the same SQL, so there is one concrete
// type with a constructor per database. Package directorytest verifies this contract against each:
//
//  1. PutWorkspace stores a row. A write with the same epoch may change the state and names. A
//     lower epoch, or a different generation at the same epoch, is a Conflict (D3).
//  2. Every other write fails with kind Moved and has no effect unless the workspace is open at the
//     given generation (D1). Reads work in any state, and never return data of another workspace or
//     generation.
//  3. PutPeople is atomic and returns users in input order. Without an origin, a byte-identical
//     name returns the existing user, unchanged. With an origin, the first matching rule applies:
//     Is names a user, who is linked to the origin from then on; the origin is already linked to a
//     user; package identity finds a user by the email address or the directory ID;
//     otherwise a user is created, with a name that is unique after case and Unicode folding. A dry
//     run returns the same result and changes nothing. Only Placed.Activated modifies an existing user.
//  4. CreateChannel assigns a non-zero 40-bit number that is unique in the workspace. A duplicate
//     name or ID is a Conflict, and an initial member from outside the workspace is Invalid. Until
//     FinishImport, a channel being imported is not listed and changing its members is a Conflict.
//  5. AddMembers and RemoveMember update the rows, member count, outbox and urevs atomically (D2).
//     The entry lists exactly the users whose membership changed. If there are none, the call has
//     no effect and returns the zero Entry.
//  6. Outbox IDs increase in commit order. OutboxPending omits workspaces that are not open in this
//     cell. OutboxDone records the join position in the rows that this particular entry created,
//     and removes the entry. It is idempotent.
//  7. A user's changes are numbered 1, 2, 3 and so on without gaps, across all channels. The user's
//     urev is the latest number.
//  8. ListChannels returns public channels and the user's own, or all channels for an admin.
//  9. Pages are in ascending byte order and start after the cursor. A limit below 1 returns
//     nothing, and limits are capped at 10,000.
//  10. Acknowledged writes survive a crash or power loss. An unacknowledged write is applied
//     completely or not at all.
//  11. Concurrent writers are safe. Readers see whole transactions, and every write acknowledged
//     before the read began.
//  12. A canceled or expired context results in kind Unavailable.
//  13. Writing text that is not valid UTF-8 or contains NUL is Invalid, and the error names the
//     field. Looking up such text finds nothing, and using it as a cursor is Invalid.
//  14. A Lease belongs to one holder until it expires by the caller's clock. The holder may renew
//     it before then.
//  15. DeleteChannel returns an entry, and returns the same one again while it is pending.
//     OutboxDone deletes the channel in one transaction: reads no longer find it, its name is free,
//     and Purges lists it. OutboxRefused leaves the channel unchanged. DropMembers removes its
//     members in batches and increments each one's urev (D2).
//  16. Storing a workspace with StateDeleted at a higher epoch adds its whole generation to Purges.
//     Its row remains, and only a higher epoch with a higher generation reopens it. Repeating the
//     deletion has no effect.
//  17. ForgetRows deletes only rows that a pending purge covers, in batches, and removes the purge
//     entry with the last batch.
//  18. Move applies a step only if Order.After allows it, and returns the resulting row. A replaced
//     generation is added to Purges.
//  19. Table pages through all data of a workspace generation, and PutTable writes the same data to
//     a copy. Only the latest claimant of the copy may write. From StepLend until the move ends,
//     ChangedRows returns every row changed after a value of Writes.
//  20. PutStanding revokes the tokens issued to a user so far, and deletes the user's sign-in links
//     and sign-ins.
//  21. A link creates exactly one sign-in, even under concurrent requests, and a prompt retry
//     returns the same one. A sign-in lasts until SignInLife after its last use, or until it is
//     revoked. User reports a revocation for EndedFor. Secrets cannot be recovered from the tables.
//  22. A copy inserts a row of file_chunks with stored = 0, and keeps that column when it receives the
//     same row again. Package files sets it once the cell has the blob.
//  23. SetRole and PutStanding never demote or deactivate the last active owner, even under
//     concurrent requests. A guest sees only users who share a channel or a direct conversation.
//  24. An audit entry is stored in the transaction of its change. IDs are consecutive within a
//     workspace and continue after a move.
//  25. Assign applies each order as AfterAssignment does, atomically. A promotion refuses requests
//     and the former primary's changes until OpenPromoted, also across a crash. Only an order
//     without Retain, or the deletion of the workspace, removes a retained copy.
//  26. While the journal is on, ReadJournal returns every row changed after a position, from one
//     snapshot, or else an error for which IsJournalGap is true. A copy that is seeded and then
//     applies the journal equals the primary at its position, whatever the order and number of calls.
//  27. A promoted copy has the primary's pending outbox entries in their order and with their
//     idempotency keys. Its later entries follow them and have other keys.
//  28. While Workspace.Waits is true, a transaction returns only after the Confirmer has accepted
//     its position, also if it changed nothing or was rejected (D4). If the Confirmer fails, the
//     error is of kind Unknown. The wait holds no lock and no connection.
type Directory struct {
	engine       engine
	write        *sql.DB
	read         *sql.DB
	listBatcher  *userBatcher[[]Membership]
	userBatcher  *userBatcher[User]
	modalBatcher *userBatcher[uint64]
	watcher      *watcher // nil for an embedded database, which is always reachable
	now          func() time.Time
	log          *slog.Logger
	keys         secretKeys
	usage        sqliteUsage
	sessionLists *sessionLists // nil unless the database is embedded

	currentCheck atomic.Pointer[func(Workspace) error]
	confirmer    atomic.Pointer[Confirmer]
	confirmed    confirmedPositions
	pushes       *workspaceCoalescer[struct{}] // confirmations sent in the background
	caches       subscribers                   // the caches of this process, for writes that invalidate them before returning

	replications replicationCache
	writers      writeQueues
	changeWriter atomic.Pointer[checkpoint.Writer] // nil unless changes are counted
}

// initCoalescers connects the coalescers to d and returns d.
func (d *Directory) initCoalescers() *Directory {
	d.listBatcher, d.userBatcher = newUserBatcher(d.loadMemberships), newUserBatcher(d.loadUsers)
	d.modalBatcher = newUserBatcher(d.loadModalVersions)
	d.pushes = newWorkspaceCoalescer(d.push)
	return d
}

// Close waits for in-flight queries and closes the directory.
func (d *Directory) Close() error {
	return errors.Join(d.watcher.stop(), d.read.Close(), d.write.Close())
}

// pendingSeq is the JoinedSeq of a join that is not in the channel's log yet.
const pendingSeq = topology.Seq(math.MaxInt64)

// writeTx is like tx, but locks the workspace with lockForWrite before it calls do.
func (d *Directory) writeTx(ctx context.Context, p topology.Place, do func(*txn) error) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		return do(tx)
	})
}

// lockForWrite enforces D1. The workspace row stays locked until the transaction ends, which keeps
// the workspace from being closed and serializes its writers. That is sufficient if each statement
// sees all earlier commits (READ COMMITTED in Postgres): whatever the transaction reads in its
// workspace afterwards is current and cannot change. Writers of different workspaces share only the
// change counter, which they always lock after their workspace, so they cannot deadlock.
func lockForWrite(ctx context.Context, tx *txn, p topology.Place) error {
	if tx.locked.Restoring() && tx.locked.Place() == p { // writeRestored has the lock
		return nil
	}
	if failpoint.Mutant(failpoint.WriteClosing) {
		return lockForOutbox(ctx, tx, p)
	}
	return lockInState(ctx, tx, p, StateOpen)
}

// lockForOutbox is like lockForWrite, but also accepts a closing workspace, whose outbox must still
// drain.
func lockForOutbox(ctx context.Context, tx *txn, p topology.Place) error {
	return lockInState(ctx, tx, p, StateOpen, StateClosing)
}

func lockInState(ctx context.Context, tx *txn, p topology.Place, states ...State) error {
	if err := tx.begin(p.Workspace); err != nil {
		return err
	}
	var row Replication
	err := sql.ErrNoRows
	if Storable(string(p.Workspace)) {
		row, err = scanReplication(tx.QueryRowContext(ctx, `UPDATE workspaces SET writes = writes + 1 WHERE id = $1 RETURNING `+replicationColumns, p.Workspace))
	}
	if errors.Is(err, sql.ErrNoRows) || (err == nil && (!slices.Contains(states, row.State) || row.Generation != p.Generation)) {
		return errNotServed()
	}
	if err != nil {
		return err
	}
	if tx.locked.ID == "" {
		tx.writesBefore = row.Writes - 1
	}
	tx.locked = row
	return trimJournal(ctx, tx, row)
}

func errNotServed() error {
	return problem.New(problem.Moved, "this cell does not serve the workspace")
}

// nextChangeID increments the cell's change counter. The row stays locked until the transaction
// ends, so IDs increase in commit order.
func nextChangeID(ctx context.Context, tx *txn) (uint64, error) { return nextChangeIDs(ctx, tx, 1) }

// nextChangeIDs takes n consecutive change IDs, and returns the first.
func nextChangeIDs(ctx context.Context, tx *txn, n int64) (first uint64, err error) {
	err = tx.QueryRowContext(ctx, `UPDATE counters SET value = value + $1 WHERE name = 'outbox' RETURNING value - $1 + 1`, n).Scan(&first)
	if tx.firstChange == 0 {
		tx.firstChange = first
	}
	return first, err
}
