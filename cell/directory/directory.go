// Package directory keeps what a cell knows of its workspaces beside their
// messages: the workspace's own row, people, channels, who is in which, and the
// outbox of changes of membership that are not in their channel's log yet.
//
// Invariants:
//
//	D1 Every write of a workspace's content looks at the workspace's row in the same
//	   transaction, and is refused (kind Moved) unless that is open at the
//	   writer's generation. While it is closing, only what is in the outbox is carried out.
//	D2 A change of membership, its outbox entry and the next urev of everybody it
//	   concerns are one transaction.
//	D3 A workspace's epoch never goes back.
package directory

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"time"

	"parley/cell/change"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
)

// State says whether a cell serves a workspace.
type State string

// The states. What leads from one to another when a workspace moves says Order.
const (
	StateOpen State = "open"
	// StateClosing is served, but nothing new comes into the directory: it is moving away.
	StateClosing State = "closing"
	StateFenced  State = "fenced" // moving away: nobody is answered until that is decided
	StateMoved   State = "moved"  // another cell has it
	StateCopy    State = "copy"   // moving in: not served yet
	// StateDeleted is for good at the row's generation: what was stored of it goes.
	StateDeleted State = "deleted"
)

// Workspace is a cell's own row about a workspace: by it alone it serves.
type Workspace struct {
	ID         topology.WorkspaceID
	Epoch      topology.Epoch
	Generation topology.Generation
	State      State
	Slug, Name string

	Move    topology.Move   // the newest that the cell has heard of; 0 = none
	Owner   topology.CellID // whose it is, if it is not this cell's
	Reader  topology.CellID // which cell may copy it …
	Reading topology.Move   // … for which move

	ToolsSince int64 // µs: tokens of tools that were made up to then don't count
}

// Open reports whether the cell serves the workspace.
func (w Workspace) Open() bool { return w.State == StateOpen || w.State == StateClosing }

// Serves reports whether the cell serves the workspace at an epoch.
func (w Workspace) Serves(e topology.Epoch) bool { return w.Open() && w.Epoch == e }

// MayServe reports whether the cell may serve it at that epoch soon: it is moving to here, and
// who asks has heard first, or away, which is not decided.
func (w Workspace) MayServe(e topology.Epoch) bool {
	return w.State == StateFenced && w.Epoch == e || w.State == StateCopy && w.Epoch < e
}

// Undecided reports whether something that can't be done now may be possible soon, here or
// elsewhere: the workspace is moving.
func (w Workspace) Undecided() bool {
	return w.State == StateClosing || w.State == StateFenced || w.State == StateCopy
}

// Place is the workspace as its rows are keyed.
func (w Workspace) Place() topology.Place {
	return topology.Place{Workspace: w.ID, Generation: w.Generation}
}

// User is a person of a workspace.
type User struct {
	ID                topology.UserID
	Name, DisplayName string
	Admin             bool
	Inactive          bool
	SignedOut         int64  // µs: tokens that were made up to then don't count
	Ended             string // the sign-ins that were ended lately, with spaces between
}

// Channel is a channel's row.
type Channel struct {
	ID           topology.ChannelID
	Number       uint64 // 40 bits, unique in the workspace; part of message ids
	Name, Topic  string
	Private      bool
	Importing    bool // being filled: nobody sees it
	Deleting     bool // its deletion is under way; only Channel tells
	ImportDigest string
	Origin       string // which channel it is where it comes from; imports only
	CreatedBy    topology.UserID
	CreatedTS    int64 // µs
}

// Membership is a user in a channel.
type Membership struct {
	Channel topology.ChannelID
	// JoinedSeq and JoinedRev are where the channel was when the user joined:
	// what is older is not unread. Until the joining is in the channel's log,
	// JoinedSeq is above every seq.
	JoinedSeq topology.Seq
	JoinedRev topology.Rev
}

// Entry is a change of membership that is to be put into its channel's log.
type Entry struct {
	ID       uint64 // rising; 0 = nothing is to be done
	Place    topology.Place
	Channel  topology.ChannelID
	Kind     change.Kind
	Author   topology.UserID
	Subjects []topology.UserID
	At       time.Time
	AtRev    topology.Rev // of a deletion: where the channel has to be; 0 = anywhere
}

// Key makes the entry's change in the channel's log safe to repeat. A log that was copied from
// another cell has that cell's keys, and its counter meets this one's: so the generation is in
// them, but for the first, whose keys are in logs without.
func (e Entry) Key() string {
	key := "outbox-" + strconv.FormatUint(e.ID, 10)
	if e.Place.Generation > 1 && !failpoint.Mutant(failpoint.OldKeys) {
		key += "-" + strconv.FormatUint(uint64(e.Place.Generation), 10)
	}
	return key
}

// What a UserChange is.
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
}

// Directory is a cell's directory. The SQL is the same for every engine, so there
// is no interface between: an engine is another way to open one. The contract is
// run by directorytest, against each:
//
//  1. PutWorkspace stores a row. The same epoch again may change state and names;
//     a lower one, or another generation at the same epoch, is a Conflict (D3).
//  2. Every other write is refused with kind Moved, and does nothing, unless the
//     workspace is open at the place's generation (D1). Reads answer in any state,
//     and only for their place: nothing of another workspace or generation shows.
//  3. PutPeople returns people in the order given, all or nothing. Without an origin a
//     name that exists, by its bytes, gives who has it, unchanged. With one, in this
//     order: Is names the person, whose the origin is from now on; the origin is known,
//     and gives its person; exactly one person has the address, and no other origin of
//     the same team; else somebody is added, under a name that nobody has in any
//     spelling. A dry run answers the same and changes nothing. What is stored of a
//     person stays as it is.
//  4. CreateChannel gives a number of 40 bits, not 0, that no other channel of the
//     workspace has. A name or id that is taken is a Conflict; a first member who is
//     not of the workspace is Invalid. A channel being imported is in no list, and
//     its members can't be changed (Conflict) until FinishImport.
//  5. AddMembers and RemoveMember change rows, count, outbox and urevs together (D2).
//     The entry names exactly those whose membership changed; if there are none, it
//     is the zero Entry and nothing was done.
//  6. Outbox ids rise in the order of commits. OutboxPending leaves out what is not
//     open here. OutboxDone notes where the channel was in the rows that this very
//     entry made, and takes the entry out; once, however often it is called.
//  7. A user's changes are numbered 1, 2, 3 … without gaps, over all channels, and
//     the user's urev is the last of them.
//  8. ListChannels shows public channels, the user's own, and all to an admin.
//  9. Pages rise, by bytes, from after the cursor on; a limit below 1 gives nothing,
//     one above 10,000 gives 10,000.
//  10. What was answered is kept, also over a crash or the loss of power; of a write
//     that was not answered, all is there or nothing.
//  11. Writers may come at once; readers see whole transactions, and every write
//     that was answered before they asked.
//  12. A context that has ended gives kind Unavailable.
//  13. Text that is not valid UTF-8, or has a NUL, is Invalid with its field in a
//     write. Nobody has it: who asks for it finds nothing, or has an Invalid cursor.
//  14. A Lease is one holder's until it ends by a holder's clock, and may be renewed
//     by that one before.
//  15. DeleteChannel gives an entry, the same again while it is pending. OutboxDone makes
//     the channel gone in one transaction: no read knows it, its name is free, and it is
//     among the Purges. OutboxRefused leaves it as it was. DropMembers takes its members out
//     some at a time, each with their next urev (D2).
//  16. A workspace that is put with StateDeleted, at a higher epoch, is among the Purges with
//     all of its generation. Its row stays: nothing but a higher epoch with a higher
//     generation opens it again. The same deletion again changes nothing.
//  17. ForgetRows drops the rows of what is among the Purges and nothing else, some at a time,
//     and its entry with the last of them.
//  18. Move carries out a step of a move only if the row is as Order.After says, and gives the
//     row as it is then. Whatever a former generation has is among the Purges.
//  19. Table pages all that a place has, PutTable makes the same of a copy, and only the last one
//     that claimed the copy may.
//  20. PutStanding decides from when on somebody's tokens count, and takes out their links and
//     sign-ins.
//  21. A link becomes one sign-in, whatever comes at once; who repeats the request soon gets the same.
//     A sign-in goes on until SignInLife after its last use, or until it is ended: User tells of that
//     for EndedFor. No secret can be read from the tables.
type Directory struct {
	engine      engine
	write       *sql.DB
	read        *sql.DB
	queries     querier // read, or what keeps its questions compiled
	listBatcher batcher[[]Membership]
	userBatcher batcher[User]
	watcher     *watcher // nil if the engine is in this process: it can't be away
	now         func() time.Time
	log         *slog.Logger
}

// initBatchers is the directory once it can be asked.
func (d *Directory) initBatchers() *Directory {
	d.listBatcher.load, d.userBatcher.load = d.loadMemberships, d.loadUsers
	return d
}

// Close waits for what is under way and closes the directory.
func (d *Directory) Close() error {
	return errors.Join(d.watcher.stop(), d.read.Close(), d.write.Close())
}

// pendingSeq stands for the seq of a joining that is not in the log yet.
const pendingSeq = topology.Seq(math.MaxInt64)

// lockForWrite is D1. The row stays locked until the transaction ends: nobody closes
// the workspace meanwhile, and its writers go one after the other. On an engine
// where each statement sees what was committed before it (Postgres's READ
// COMMITTED) that is all it takes: whatever a writer looks at in its workspace after
// this is as the last writer left it and stays so. Writers of different workspaces
// share the counter alone, which each locks after its workspace: no two can wait
// for each other.
func lockForWrite(ctx context.Context, tx *txn, p topology.Place) error {
	if failpoint.Mutant(failpoint.WriteClosing) {
		return lockForOutbox(ctx, tx, p)
	}
	return lockInState(ctx, tx, p, StateOpen)
}

// lockForOutbox is mayWrite for what the outbox has.
func lockForOutbox(ctx context.Context, tx *txn, p topology.Place) error {
	return lockInState(ctx, tx, p, StateOpen, StateClosing)
}

func lockInState(ctx context.Context, tx *txn, p topology.Place, states ...State) error {
	var state State
	var generation topology.Generation
	err := sql.ErrNoRows
	if storable(string(p.Workspace)) {
		err = tx.QueryRowContext(ctx, `UPDATE workspaces SET writes = writes + 1 WHERE id = $1 RETURNING state, generation`, p.Workspace).Scan(&state, &generation)
	}
	if errors.Is(err, sql.ErrNoRows) || (err == nil && (!slices.Contains(states, state) || generation != p.Generation)) {
		return problem.New(problem.Moved, "this cell does not serve the workspace")
	}
	return err
}

// nextChangeID raises the cell's counter of changes. The row stays locked until the
// transaction ends, so that numbers rise in the order of commits.
func nextChangeID(ctx context.Context, tx *txn) (n uint64, err error) {
	err = tx.QueryRowContext(ctx, `UPDATE counters SET value = value + 1 WHERE name = 'outbox' RETURNING value`).Scan(&n)
	return n, err
}
