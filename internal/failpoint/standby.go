package failpoint

// Mutants of standbys and failover. migration/model/failover has a variant for each.
const (
	LateAssignment    = "mutant.late-assignment"    // a cell applies an assignment that is older than its stored one
	AnySender         = "mutant.any-sender"         // a standby does not check the sender and the standby ID
	OldConfirmation   = "mutant.old-confirmation"   // a primary accepts the confirmation of a former standby
	LogFirst          = "mutant.log-first"          // a standby adopts changes before it has their directory position
	ShowUnconfirmed   = "mutant.show-unconfirmed"   // a commit does not wait for the standby
	RecoverAlone      = "mutant.recover-alone"      // changes recovered in a shard takeover do not wait for the standby
	DirectoryAlone    = "mutant.directory-alone"    // a directory transaction does not wait for the standby
	EarlyURev         = "mutant.early-urev"         // a client is sent a urev that the standby has not confirmed
	JoinNoBarrier     = "mutant.join-no-barrier"    // a primary reports a joining assignment without running the barrier
	JoinNoPass        = "mutant.join-no-pass"       //nolint:gosec // a standby becomes ready without a copy pass after the barrier
	StaleReady        = "mutant.stale-ready"        // a pass under an older assignment makes a standby ready
	DegradeOnTimeout  = "mutant.degrade-on-timeout" // a primary stops waiting after a local timeout
	PromoteUnready    = "mutant.promote-unready"    // an automatic failover promotes a standby that is not ready
	MoveSurvives      = "mutant.move-survives"      // a failover leaves the workspace's move running
	KeepsAccepting    = "mutant.keeps-accepting"    // a promoted cell still accepts changes from the old primary
	PromoteNoBarrier  = "mutant.promote-no-barrier" // a promotion does not wait for changes that are being adopted
	KeepTimeline      = "mutant.keep-timeline"      // a forced failover does not start a timeline
	DropRetained      = "mutant.drop-retained"      // the old primary's copy is deleted after a forced failover
	MoveAheadOfCopy   = "mutant.move-ahead-of-copy" // a move keeps a standby ready that lacks the closed directory
	SwapEmptiesSource = "mutant.swap-empties"       // the source of a move to the standby deletes its data
	InheritReady      = "mutant.inherit-ready"      // a new standby takes the status of the one that it replaces
	OldCheckpoint     = "mutant.old-checkpoint"     // a primary sends changes with a checkpoint that predates them
	AnyCheckpoint     = "mutant.any-checkpoint"     // a standby admits any checkpoint
	BareJournal       = "mutant.bare-journal"       // a primary serves its journal without a checkpoint
	KeepTail          = "mutant.keep-tail"          // a former primary keeps its unconfirmed changes when it becomes the standby
	SkipReplacement   = "mutant.skip-replacement"   // a primary does not wait for a replacement that is joining
	KeepsPrimary      = "mutant.keeps-primary"      // a cell that was rolled back stays the primary despite a ready standby
)
