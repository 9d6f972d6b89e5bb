package history

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Position locates a message in a channel's history.
type Position struct {
	Root topology.Seq // seq of a reply's thread root; 0 for a top-level message
	Seq  topology.Seq
}

// PositionOf returns the position of message seq in the thread root, or in the channel if root is
// empty.
func PositionOf(root topology.MessageID, seq topology.Seq) Position {
	if root == "" {
		return Position{Seq: seq}
	}
	id, _ := change.ParseID(root) // Reader.Read rejects a reply with an invalid root
	return Position{Root: id.Seq, Seq: seq}
}

// GetAt returns the message or reply at a position, or NotFound.
func GetAt(ctx context.Context, s Store, ch topology.ChannelRef, at Position) (Message, error) {
	if at.Root == 0 {
		return s.Get(ctx, ch, at.Seq)
	}
	ms, err := s.Thread(ctx, ch, at.Root, at.Seq-1, 1)
	if err != nil {
		return Message{}, err
	}
	if len(ms) == 0 || ms[0].Seq != at.Seq {
		return Message{}, problem.New(problem.NotFound, "no such message")
	}
	return ms[0], nil
}

// Amendment is a decoded part other than Body and Thread. It holds the change that produced the
// part, without its Target and idempotency key.
type Amendment struct {
	Name string
	change.Change
}

// AffectsTarget reports whether c changes the state of an existing message: it is an amendment or a late broadcast.
func AffectsTarget(c *change.Change) bool {
	return c.Target != nil && (c.Kind.Amends() || c.IsLateBroadcast())
}

// eachAmendment calls add for each part that c produces for its target.
func eachAmendment(c *change.Change, add func(Position, Amendment)) {
	at, stored := PositionOf(c.Target.Root, c.Target.Seq), *c
	stored.Target, stored.ClientMsgID = nil, ""
	marker := change.Change{Kind: c.Kind, Rev: c.Rev}
	switch c.Kind {
	case change.Edited:
		if c.Flags&change.Superseded == 0 {
			add(at, Amendment{partText, stored})
			marker.Flags = change.ErasedEarlier // see PlanErasure
		}
		add(at, Amendment{partVersion + strconv.FormatUint(uint64(c.Rev), 10), marker})
	case change.MessageDeleted:
		add(at, Amendment{partText, stored})
		if at.Root != 0 {
			add(Position{Seq: at.Root}, Amendment{partDeletedReply + strconv.FormatUint(uint64(at.Seq), 10), marker})
		}
	case change.Reacted, change.Unreacted:
		add(at, Amendment{partReaction + c.Emoji + " " + string(c.Author), stored})
	case change.Pinned, change.Unpinned:
		add(at, Amendment{partPin, stored})
	case change.PreviewRemoved:
		add(at, Amendment{partPreview + strings.Join(c.Removed, " "), stored})
	case change.Expired:
		add(at, Amendment{partExpiry, stored})
	case change.Message:
		marker.Seq = c.Seq
		add(at, Amendment{partCopy, marker})
	default:
	}
}

// Overlay collects amendments that a store may not have yet, by the message that they belong to.
type Overlay map[Position][]Amendment

// Add records c if it affects an existing message.
func (o Overlay) Add(c *change.Change) {
	if AffectsTarget(c) {
		eachAmendment(c, func(at Position, a Amendment) { o[at] = append(o[at], a) })
	}
}

// Apply merges the recorded amendments into m.
func (o Overlay) Apply(m *Message) { m.Amend(o[PositionOf(m.Root, m.Seq)]) }

// Amend merges amendments into m and recomputes its state. They may be in any order, and may
// include ones that m already has or that are outdated.
func (m *Message) Amend(more []Amendment) {
	if len(more) == 0 {
		return
	}
	*m = Message{
		Change: m.Change, ReplyCount: m.ReplyCount, LastReplyTS: m.LastReplyTS,
		ExpiredReplies: m.ExpiredReplies, DeletedReplies: m.ExpiredReplies, Amendments: latest(m.Amendments, more),
	}
	for i := range m.Amendments {
		m.apply(&m.Amendments[i])
	}
	if m.IsDeleted() {
		m.Change = m.WithoutText()
		m.EditedRev, m.EditedTS, m.PinnedBy, m.PinnedTS, m.Reactions = 0, 0, "", 0, nil
		m.RemovedFiles, m.RemovedPreviews = nil, nil
	}
}

// latest returns the amendment with the highest rev for each name, in rev order.
func latest(old, more []Amendment) []Amendment {
	byName := make(map[string]*Amendment, len(old)+len(more))
	for _, list := range [][]Amendment{old, more} {
		for i := range list {
			if a := byName[list[i].Name]; a == nil || a.Rev < list[i].Rev {
				byName[list[i].Name] = &list[i]
			}
		}
	}
	out := make([]Amendment, 0, len(byName))
	for _, a := range slices.SortedFunc(maps.Values(byName), func(a, b *Amendment) int {
		if a.Rev == b.Rev {
			return cmp.Compare(a.Name, b.Name)
		}
		return cmp.Compare(a.Rev, b.Rev)
	}) {
		out = append(out, *a)
	}
	return out
}

func (m *Message) apply(a *Amendment) {
	if a.Name == partCopy { // like a reply count, it never reverts and does not advance the message's rev
		m.LateCopySeq = a.Seq
		return
	}
	m.AmendedRev = a.Rev
	switch {
	case strings.HasPrefix(a.Name, partVersion):
	case strings.HasPrefix(a.Name, partDeletedReply):
		if seq, _ := strconv.ParseUint(a.Name[len(partDeletedReply):], 10, 64); seq > m.ExpiredReplies {
			m.DeletedReplies++
		}
	case a.Kind == change.Edited:
		m.Text, m.Rich, m.Mentions, m.EditedRev, m.EditedTS = a.Text, a.Rich, a.Mentions, a.Rev, a.TS
		m.Flags |= a.Flags & change.Redacted
		m.Files, m.RemovedFiles = a.FilesAfter(m.Files), a.Removed
	case a.Kind == change.PreviewRemoved:
		m.RemovedPreviews = append(m.RemovedPreviews, a.Removed...)
	case a.Kind == change.MessageDeleted:
		m.DeletedRev = a.Rev
	case a.Kind == change.Pinned:
		m.PinnedBy, m.PinnedTS = a.Author, a.TS
	case a.Kind == change.Reacted:
		i := slices.IndexFunc(m.Reactions, func(r Reaction) bool { return r.Emoji == a.Emoji })
		if i < 0 {
			i, m.Reactions = len(m.Reactions), append(m.Reactions, Reaction{Emoji: a.Emoji})
		}
		m.Reactions[i].Users = append(m.Reactions[i].Users, a.Author)
	}
}

// Version returns the rev at which the text was posted or last edited.
func (m *Message) Version() topology.Rev { return max(m.Rev, m.EditedRev) }

// AddedFiles returns the files that edits have attached to the message and not removed.
func (m *Message) AddedFiles() []change.File {
	for i := range m.Amendments {
		if a := &m.Amendments[i]; a.Name == partText && a.Kind == change.Edited {
			return a.Files
		}
	}
	return nil
}

// EditRevs returns the revs of all edits of the message, in ascending order.
func (m *Message) EditRevs() []topology.Rev {
	var revs []topology.Rev
	for i := range m.Amendments {
		if a := &m.Amendments[i]; strings.HasPrefix(a.Name, partVersion) {
			revs = append(revs, a.Rev)
		}
	}
	return revs
}

// unerasedEdits returns the revs of the edits before rev whose text may still be in the log, given that all changes
// before applied have been applied. The log is thus read once for each edit, however many follow it.
func (m *Message) unerasedEdits(applied, rev topology.Rev) (revs []topology.Rev) {
	for i := range m.Amendments {
		a := &m.Amendments[i]
		if !strings.HasPrefix(a.Name, partVersion) || a.Rev >= rev {
			continue
		}
		if a.Rev < applied && a.Flags&change.ErasedEarlier != 0 {
			revs = revs[:0]
		}
		revs = append(revs, a.Rev)
	}
	return revs
}

// CurrentChanges returns the changes to m that no later change has superseded, in rev order.
// Applying them to m.Change reproduces m's text, reactions and pin. They include the Expired change
// whose bound is m.
func (m *Message) CurrentChanges() []change.Change {
	var out []change.Change
	target := m.AsTarget()
	for _, a := range m.Amendments {
		if a.Name != partCopy && !strings.HasPrefix(a.Name, partVersion) && !strings.HasPrefix(a.Name, partDeletedReply) {
			a.Target = target
			out = append(out, a.Change)
		}
	}
	return out
}
