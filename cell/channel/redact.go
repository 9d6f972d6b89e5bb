package channel

import (
	"context"
	"slices"

	"parley/cell/change"
	"parley/cell/history"
	"parley/internal/problem"
	"parley/internal/topology"
)

// The text of a deleted or expired message is removed in three steps:
//  1. When the deletion is confirmed, the tail is redacted. While the deletion is in the tail, reads
//     also redact whatever they fetch from the log or the history store.
//  2. deriveLoop redacts the log.
//  3. It then applies the deletion to the history store, which overwrites the text there.
//
// The deletion leaves the tail, and the checkpoint passes it, only after step 3. An owner that takes
// over before then repeats all steps. The target cell of a move runs them on the changes it adopts.

// redact removes the text of the messages that the changes after the given rev delete or expire.
func (t *tail) redact(after topology.Rev) {
	t.entries = withoutDeletedText(t.entries, t.entries[after+1-t.from:])
}

// withoutDeletedText returns es without the text of the messages that later deletes or expires. It
// does not modify es.
func withoutDeletedText(es, later []entry) []entry {
	deleted := map[topology.Rev]bool{}
	var expired topology.Rev
	for i := range later {
		switch c := &later[i]; {
		case c.Target == nil:
		case c.Kind == change.MessageDeleted:
			deleted[c.Target.Rev] = true
		case c.Kind == change.Expired:
			expired = c.Target.Rev
		}
	}
	cloned := false
	for i := 0; i < len(es) && (len(deleted) > 0 || expired > 0); i++ {
		if rev := es[i].TextOf(); rev == 0 || rev > expired && !deleted[rev] || es[i].Flags&change.Redacted != 0 {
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

// redactLog erases the messages that cs deletes or expires from the log, and returns their tombstones for the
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
