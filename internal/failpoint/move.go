package failpoint

// MoveAction is evaluated on the leader before each action of a move. Its instance is the move's
// phase and the next command or phase, in this order:
//
//	copying/lend, copying/copy, copying/closing, copying/pass, copying/switching,
//	switching/fence, switching/copy, switching/committed, committed/open, committed/moved,
//	aborted/reopen, aborted/stayed, moved/compare, moved/drop, moved/finished
//
// For example, "switching/committed" holds a move whose source is fenced and whose copy is complete.
const MoveAction = "move.action"
