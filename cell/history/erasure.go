package history

import (
	"context"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Erasure lists the stored copies of deleted or expired text.
type Erasure struct {
	Revs       []topology.Rev // the posts and edits to redact in the log
	Tombstones []Part         // for Batch.Tombstones
}

// PlanErasure finds the text of the messages that b deletes or expires. All changes before b must
// have been applied to s, and only the first change of b may be an expiry. The result is the same if
// some or all of b has been applied too.
func PlanErasure(ctx context.Context, s Store, b Batch) (Erasure, error) {
	e, err := planExpiryErasure(ctx, s, b)
	if err != nil {
		return Erasure{}, err
	}
	var overlay Overlay
	for i := range b.Changes {
		c := &b.Changes[i]
		if c.Kind == change.Expired && i > 0 {
			return Erasure{}, problem.New(problem.Internal, "rev %d expires messages but does not start its batch", c.Rev)
		}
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
		if first := b.Changes[0].Rev; c.Target.Rev >= first && c.Target.Rev < c.Rev {
			m.Change = b.Changes[c.Target.Rev-first]
		} else if m, err = GetAt(ctx, s, b.Channel, at); err != nil {
			return Erasure{}, err
		}
		overlay.Apply(&m)
		e.add(&m, c.Rev)
	}
	return e, nil
}

// planExpiryErasure returns the erasure for the first change of b if it is an expiry.
func planExpiryErasure(ctx context.Context, s Store, b Batch) (e Erasure, err error) {
	if len(b.Changes) > 0 && b.Changes[0].Kind == change.Expired {
		err = eachExpired(ctx, s, b.Channel, &b.Changes[0], func(m Message) { e.addExpired(&m, b.Changes[0].Rev) })
	}
	return e, err
}

// add erases m's post and its edits in the log, and its body in the store, on behalf of the change at rev.
func (e *Erasure) add(m *Message, rev topology.Rev) {
	e.Revs = append(append(e.Revs, m.Rev), m.EditRevs()...)
	e.replace(m, Body, &m.Change, rev)
}

// addExpired is like add, and also erases the stored edit, which a deletion would have overwritten.
func (e *Erasure) addExpired(m *Message, rev topology.Rev) {
	if m.DeletedRev != 0 {
		return
	}
	e.add(m, rev)
	for i := range m.Amendments {
		if a := &m.Amendments[i]; a.Name == partText {
			e.replace(m, partText, &a.Change, rev)
		}
	}
}

func (e *Erasure) replace(m *Message, name string, c *change.Change, rev topology.Rev) {
	at := PositionOf(m.Root, m.Seq)
	e.Tombstones = append(e.Tombstones, Part{Root: at.Root, Seq: at.Seq, Name: name, Rev: rev, Value: c.WithoutText().Append(nil)})
}
