package channel

import (
	"context"
	"slices"

	"parley/cell/change"
	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// The text of a deleted message is removed in three steps:
//  1. When the deletion is confirmed, the tail is redacted. While the deletion is in the tail, reads
//     also redact whatever they fetch from the log or the history store.
//  2. deriveLoop redacts the log.
//  3. It then applies the deletion to the history store, which overwrites the text there.
//
// The deletion leaves the tail, and the checkpoint passes it, only after step 3. An owner that takes
// over before then repeats all steps. The target cell of a move runs them on the changes it adopts.

// redact removes the text of the messages that the changes after the given rev delete.
func (t *tail) redact(after topology.Rev) {
	t.entries = withoutDeletedText(t.entries, t.entries[after+1-t.from:])
}

// withoutDeletedText returns es without the text of the messages that are deleted in later. It does
// not modify es.
func withoutDeletedText(es, later []entry) []entry {
	deleted := map[topology.Rev]bool{}
	for i := range later {
		if c := &later[i]; c.Kind == change.MessageDeleted && c.Target != nil {
			deleted[c.Target.Rev] = true
		}
	}
	cloned := false
	for i := 0; i < len(es) && len(deleted) > 0; i++ {
		if !deleted[es[i].TextOf()] || es[i].Flags&change.Redacted != 0 {
			continue
		}
		if !cloned {
			es, cloned = slices.Clone(es), true
		}
		e := entry{Change: es[i].WithoutText()}
		e.erased = es[i].bytes() - e.bytes()
		es[i] = e
	}
	return es
}

// redactLog erases the messages that cs deletes from the log, and returns their tombstones for the
// history store.
func (c *openChannel) redactLog(ctx context.Context, cs []change.Change) ([]history.Part, error) {
	e, err := history.PlanErasure(ctx, c.sh.s.deps.History, history.Batch{Channel: c.ref, Changes: cs})
	if problem.Is(err, problem.NotFound) { // the history store has lost its latest writes
		c.sh.reloadCheckpoint(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	return e.Tombstones, c.sh.hold.Redact(ctx, c.ref, e.Revs)
}
