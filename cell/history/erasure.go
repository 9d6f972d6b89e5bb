package history

import (
	"context"

	"parley/cell/change"
	"parley/internal/topology"
)

// Erasure lists the stored copies of deleted text.
type Erasure struct {
	Revs       []topology.Rev // the posts and edits to redact in the log
	Tombstones []Part         // for Batch.Tombstones
}

// PlanErasure finds the text of the messages that b deletes. All changes before b must have been
// applied to s. The result is the same if some or all of b has been applied too.
func PlanErasure(ctx context.Context, s Store, b Batch) (Erasure, error) {
	var (
		e       Erasure
		overlay Overlay
	)
	for i := range b.Changes {
		c := &b.Changes[i]
		if c.Kind != change.MessageDeleted || c.Target == nil {
			continue
		}
		if overlay == nil {
			overlay = Overlay{}
			for k := range b.Changes {
				overlay.Add(&b.Changes[k])
			}
		}
		at := PositionOf(c.Target.Root, c.Target.Seq)
		var m Message
		var err error
		if first := b.Changes[0].Rev; c.Target.Rev >= first && c.Target.Rev < c.Rev {
			m.Change = b.Changes[c.Target.Rev-first]
		} else if m, err = GetAt(ctx, s, b.Channel, at); err != nil {
			return Erasure{}, err
		}
		overlay.Apply(&m)
		e.Revs = append(append(e.Revs, m.Rev), m.EditRevs()...)
		e.Tombstones = append(e.Tombstones, Part{Root: at.Root, Seq: at.Seq, Name: Body, Rev: c.Rev, Value: m.WithoutText().Append(nil)})
	}
	return e, nil
}
