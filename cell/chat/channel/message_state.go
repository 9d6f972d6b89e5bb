package channel

import (
	"context"
	"maps"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/topology"
)

const (
	// A message's state stays cached between requests if it has at least minCachedReactions, which
	// makes it expensive to load. A channel keeps about maxCachedStates such states.
	minCachedReactions = 16
	maxCachedStates    = 32
	reactionBytes      = 128
)

type reactionKey struct {
	emoji string
	user  topology.UserID
}

// messageState holds what staging needs to know about a message, so that the commit pipeline
// neither reads a store nor scans the message's reactions.
type messageState struct {
	target *change.Target
	copyOf *change.Target // the reply, if this is the top-level copy of a broadcast
	files  []change.File  // it can include removedFiles

	text, rich     string
	mentions       []topology.UserID
	version        topology.Rev
	edits          int
	deleted        bool
	pinned         bool
	deletedReplies uint64
	copySeq        topology.Seq // see history.Message.CopySeq

	removedFiles, removedPreviews []string // shared with drafts and changes, so never modified

	addedFiles []change.File // the files that edits attached; never modified

	counts    map[string]uint64    // users per emoji
	reactions map[reactionKey]bool // false for a removed reaction
	pairs     int                  // distinct keys in reactions and confirmed
	confirmed map[reactionKey]bool // in a draft, the reactions before the draft; read-only
}

func newMessageState(m *history.Message) *messageState {
	s := &messageState{
		target: m.AsTarget(), copyOf: m.Target, files: m.Files, addedFiles: m.AddedFiles(), copySeq: m.CopySeq(),
		text: m.Text, rich: m.Rich, mentions: m.Mentions, version: m.Version(), edits: len(m.EditRevs()),
		deleted: m.IsDeleted(), pinned: m.PinnedBy != "", deletedReplies: m.DeletedReplies,
		removedFiles: m.RemovedFiles, removedPreviews: m.RemovedPreviews,
		counts: map[string]uint64{}, reactions: map[reactionKey]bool{},
	}
	for _, r := range m.Reactions {
		s.counts[r.Emoji] = uint64(len(r.Users))
	}
	for i := range m.Amendments {
		if a := &m.Amendments[i]; a.Emoji != "" {
			s.reactions[reactionKey{a.Emoji, a.Author}] = a.Kind == change.Reacted
		}
	}
	s.pairs = len(s.reactions)
	return s
}

func (s *messageState) currentFiles() []change.File {
	return change.WithoutFiles(s.files, s.removedFiles)
}

// totalFiles returns the number of files that the message has or has had.
func (s *messageState) totalFiles() int { return len(s.currentFiles()) + len(s.removedFiles) }

// reaction reports whether the reaction is set, and whether it has ever been.
func (s *messageState) reaction(k reactionKey) (set, known bool) {
	if set, known = s.reactions[k]; !known {
		set, known = s.confirmed[k]
	}
	return set, known
}

// apply updates the state for an amendment or a late broadcast of the message, or for the deletion of one of its replies.
func (s *messageState) apply(c *change.Change) {
	if c.Target.ID != s.target.ID {
		s.deletedReplies = c.Count
		return
	}
	switch c.Kind {
	case change.Edited:
		if c.Flags&change.Superseded == 0 {
			s.text, s.rich, s.mentions, s.version = c.Text, c.Rich, c.Mentions, c.Rev
			s.removedFiles, s.addedFiles = c.Removed, c.Files
			s.files = change.WithFiles(s.files, c.Files)
		}
		s.edits++
	case change.Message:
		s.copySeq = c.Seq
	case change.PreviewRemoved:
		s.removedPreviews = union(s.removedPreviews, c.Removed)
	case change.MessageDeleted:
		s.text, s.rich, s.mentions, s.deleted, s.pinned = "", "", nil, true, false
	case change.Pinned, change.Unpinned:
		s.pinned = c.Kind == change.Pinned
	case change.Reacted, change.Unreacted:
		k := reactionKey{c.Emoji, c.Author}
		if _, known := s.reaction(k); !known {
			s.pairs++
		}
		s.reactions[k] = c.Kind == change.Reacted
		if s.counts[c.Emoji] = c.Count; c.Count == 0 {
			delete(s.counts, c.Emoji)
		}
	default:
	}
}

// state returns the draft's private copy of a confirmed state. It needs no lock, because only the
// channel's own group commit modifies a loaded state.
func (d *draft) state(confirmed *messageState) *messageState {
	if s := d.states[confirmed.target.ID]; s != nil {
		return s
	}
	s := *confirmed
	s.counts, s.confirmed, s.reactions = maps.Clone(s.counts), s.reactions, map[reactionKey]bool{}
	if d.states == nil {
		d.states = map[topology.MessageID]*messageState{}
	}
	d.states[s.target.ID] = &s
	return &s
}

// cachedState is a message's state as of the channel's confirmed head. It is guarded by
// openChannel.mu.
type cachedState struct {
	id     topology.MessageID
	refs   int
	loaded chan struct{} // closed once state or err is set
	state  *messageState
	err    error
	missed []change.Change // amendments confirmed during the load
}

func (s *cachedState) bytes() int {
	if s.state == nil {
		return 0
	}
	return entryBytes + len(s.state.text) + len(s.state.rich) + change.FilesBytes(s.state.files) + reactionBytes*s.state.pairs
}

// updateStates applies a confirmed amendment to the cached states.
func (t *tail) updateStates(c *change.Change) {
	update := func(s *cachedState) {
		switch {
		case s == nil:
		case s.state == nil:
			s.missed = append(s.missed, *c)
		default:
			s.state.apply(c)
		}
	}
	update(t.states[c.Target.ID])
	if c.Kind == change.MessageDeleted && c.Target.Root != "" {
		update(t.states[c.Target.Root])
	}
}

func (t *tail) dropIdleStates() {
	maps.DeleteFunc(t.states, func(_ topology.MessageID, s *cachedState) bool { return s.refs == 0 })
}

// acquireState returns a reference that keeps a message's state cached and current. Concurrent
// requests share one load. The caller must call releaseState.
func (c *openChannel) acquireState(id topology.MessageID) *cachedState {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tail
	s := t.states[id]
	if s == nil {
		if t.states == nil {
			t.states = map[topology.MessageID]*cachedState{}
		}
		s = &cachedState{id: id, loaded: make(chan struct{})}
		t.states[id] = s
		if v := t.view(); !c.sh.group.Go(func() { c.loadState(s, &v) }) {
			s.err = notOwner(c.sh.id)
			close(s.loaded)
		}
	}
	s.refs++
	return s
}

func (c *openChannel) loadState(s *cachedState, v *view) {
	defer close(s.loaded)
	ctx, cancel := context.WithTimeout(c.sh.ctx, openTimeout)
	defer cancel()
	m, err := c.sh.find(ctx, v, c.ref, s.id)
	state := newMessageState(&m)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		s.err = c.sh.notOwnerIfClosed(err)
		c.tail.dropState(s)
		return
	}
	for i := range s.missed {
		// The store may have been ahead of the view. AmendedRev does not cover a late broadcast.
		if c := &s.missed[i]; c.Rev > m.AmendedRev || c.IsLateBroadcast() {
			state.apply(c)
		}
	}
	s.state, s.missed = state, nil
}

func (c *openChannel) releaseState(s *cachedState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	expensive := s.state != nil && s.state.pairs >= minCachedReactions
	if expensive && s.refs == 1 && len(c.tail.states) > maxCachedStates {
		c.tail.dropIdleStates() // s is still referenced, so it stays
	}
	if s.refs--; s.refs == 0 && !expensive {
		c.tail.dropState(s)
	}
}

func (t *tail) dropState(s *cachedState) {
	if t.states[s.id] == s {
		delete(t.states, s.id)
	}
}
