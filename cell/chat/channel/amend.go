package channel

import (
	"cmp"
	"context"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/emoji"
)

// amendKeyPrefix separates the idempotency keys of amendments from those of posts, which cannot
// contain control characters.
const amendKeyPrefix = "\x1e"

// Amend commits an edit, deletion, reaction, pin or late broadcast if this server owns the shard.
func (s *Server) Amend(ctx context.Context, a Amendment) (Amended, error) {
	out, err := withReadmission(func() (Amended, error) { return s.amend(ctx, a) })
	s.countError(err)
	return out, err
}

// amendOp holds the state of an in-flight Amend request.
type amendOp struct {
	Amendment
	channel   *openChannel
	info      Info
	shutCount uint64
	removals  uint64 // the shard's member removal count at admission
	mentions  []topology.UserID
	refusals  editRefusals
	key       keyID
	lookup    keyLookup

	held     []*cachedState
	message  *messageState
	twin     *messageState // for a change to the content of a broadcast, the other of its two messages
	root     *messageState // for the deletion of a reply, its thread root
	pins     indexSet      // for a new pin, the channel's pins as of pinsAsOf
	pinsAsOf topology.Rev
	// copyDue is set if the log ended with the broadcast reply, so a retried post may still add its copy.
	copyDue bool
	copySeq topology.Seq // the message's copySeq when twin was loaded
}

func (s *Server) amend(ctx context.Context, a Amendment) (Amended, error) {
	if err := cmp.Or(a.normalize(), checkKey(a.Key), s.checkLevel(a.level())); err != nil {
		return Amended{}, err
	}
	sh, err := s.ownedShard(a.Channel)
	if err != nil {
		return Amended{}, err
	}
	op := &amendOp{Amendment: a, removals: sh.members.removals.Load(), shutCount: s.admission.shutCount.Load()}
	if a.Kind == change.Message {
		op.info, err = s.admit(ctx, sh, Post{Channel: a.Channel, Author: a.User, Broadcast: true})
	} else {
		op.info, err = s.admitAmendment(ctx, sh, a.Channel, a.User, a.writers())
	}
	if err != nil {
		return Amended{}, err
	}
	if a.Erasure {
		err = s.waitForHistory(ctx)
	} else {
		err = s.checkLag(a.Channel.Workspace)
	}
	if err != nil {
		return Amended{}, err
	}
	if op.channel, err = sh.acquire(ctx, a.Channel); err != nil {
		return Amended{}, err
	}
	defer op.release()
	res, err := op.run(ctx, s)
	changed := res.change.Kind != 0
	if err == nil && !changed || problem.Is(err, problem.NotFound) || problem.Is(err, problem.Conflict) {
		// No commit has checked the fence, and a stale owner would answer from outdated state.
		if err := sh.hold.Confirm(ctx); err != nil {
			return Amended{}, sh.handleStoreError(err)
		}
	}
	return Amended{Rev: res.change.Rev, Changed: changed}, err
}

// normalize validates the request, clears the fields that do not apply to its kind, and resolves
// emoji aliases.
func (a *Amendment) normalize() error {
	text, rich, name, remove := a.Text, a.Rich, a.Emoji, a.Remove
	a.Text, a.Rich, a.Emoji, a.Remove, a.Admin = "", "", "", nil, a.Admin && (a.Kind == change.MessageDeleted || a.Kind == change.Edited && a.Erasure)
	a.Erasure = a.Erasure && a.Admin
	if !a.Erasure || a.Kind != change.Edited {
		a.ImportedTS = 0
	}
	if a.Kind != change.Edited {
		a.Attach = nil
	}
	switch {
	case !a.Kind.Amends() && a.Kind != change.Message:
		return problem.New(problem.Internal, "change kind %d is not an amendment", a.Kind)
	case a.User == "" && !a.Admin:
		return problem.New(problem.Denied, "cannot edit, react or pin with a service token; use a user's token")
	case a.Kind == change.Message:
		a.Key = "" // a broadcast cannot be undone, so a retry needs no key
	case a.Kind == change.Edited:
		a.Text, a.Rich, a.Remove = text, rich, remove
		return cmp.Or(checkCaption("text", text), checkRich(rich), checkFilesToRemove(a.Removals())) // checkEdit rejects blank text for a message without files
	case a.Kind == change.PreviewRemoved:
		a.Remove = remove
		return checkPreviewToRemove(a.Removals())
	case a.Kind == change.Reacted || a.Kind == change.Unreacted:
		var ok bool
		if a.Emoji, ok = emoji.Name(name); !ok {
			return problem.Field("name", "is not a known emoji; use a name such as thumbsup or tada")
		}
	}
	return nil
}

func (op *amendOp) release() {
	for _, s := range op.held {
		op.channel.releaseState(s)
	}
	op.channel.sh.release(op.channel)
}

// run does all reads for the request and then submits it. If nothing changed, the result's change
// has only a Rev.
func (op *amendOp) run(ctx context.Context, s *Server) (res result, err error) {
	if op.Key != "" {
		op.key = keyID{op.User, amendKeyPrefix + op.Key}
	}
	if op.lookup, err = op.channel.lookupKey(ctx, op.key, s.now()); err != nil {
		return res, err
	}
	if op.lookup.change != nil {
		return op.checkDuplicate(op.lookup.change)
	}
	if err := op.consumeQuotas(s); err != nil {
		return res, err
	}
	if op.message, err = op.load(ctx, op.Message); err != nil {
		return res, err
	}
	switch {
	case op.concernsContent():
		err = op.prepareContentChange(ctx)
	case op.Kind == change.Pinned:
		err = op.loadPins(ctx)
	}
	if err != nil {
		return res, op.channel.sh.notOwnerIfClosed(err)
	}
	return op.channel.sh.submit(ctx, newRequest(op.channel, op.shutCount, 1, op.bytes(), op.stage))
}

// concernsContent reports whether the request changes or copies the content, which both messages of a broadcast have.
func (op *amendOp) concernsContent() bool {
	return op.Kind.ChangesText() || op.Kind == change.PreviewRemoved
}

func (op *amendOp) bytes() int {
	return len(op.Text) + len(op.Rich) + change.FilesBytes(op.Attachments())
}

func (op *amendOp) consumeQuotas(s *Server) error {
	if op.Erasure {
		return nil
	}
	if err := s.amends.consume(workspaceUser{op.Channel.Workspace, op.User}, time.Now()); err != nil {
		return err
	}
	return s.quotas.consume(op.Channel.Workspace, time.Now())
}

// checkDuplicate returns the original change for a retry, or Conflict if the requests differ.
func (op *amendOp) checkDuplicate(c *change.Change) (result, error) {
	if c.Kind != op.Kind || c.Target.ID != op.Message || c.Emoji != op.Emoji || !containsAll(c.Removed, op.Removals()) ||
		c.IsCurrentEdit() && (c.Text != op.Text || c.Rich != op.Rich || op.attachesNew(c.Files)) {
		return result{}, problem.New(problem.Conflict, "the Idempotency-Key was already used for a different request; use a new key for each request")
	}
	return result{change: *c}, nil
}

// load returns a message's state, which stays current until release. Outside of staging, only its
// target and copyOf may be read.
func (op *amendOp) load(ctx context.Context, id topology.MessageID) (*messageState, error) {
	s := op.channel.acquireState(id)
	op.held = append(op.held, s)
	select {
	case <-s.loaded:
		return s.state, s.err
	case <-ctx.Done():
		return nil, problem.Wrap(ctx.Err(), problem.Unavailable, "timed out reading the message; try again")
	}
}

// prepareContentChange authorizes an edit, a deletion, a broadcast or the removal of a preview, and loads the other
// messages that it affects.
func (op *amendOp) prepareContentChange(ctx context.Context) (err error) {
	switch {
	case op.message.target.Author == op.User || op.Admin:
	case op.Kind == change.Edited:
		return problem.New(problem.Denied, "only the author can edit a message")
	case op.Kind == change.PreviewRemoved:
		return problem.New(problem.Denied, "only the author can remove a preview")
	case op.Kind == change.Message:
		return problem.New(problem.Denied, "only the author can send a reply to the channel")
	default:
		return problem.New(problem.Denied, "only the author or an admin can delete a message")
	}
	if err := op.loadTwin(ctx); err != nil {
		return err
	}
	root := op.message.target.Root
	if op.twin != nil {
		root = cmp.Or(root, op.twin.target.Root)
	}
	switch {
	case op.Kind == change.Edited:
		err = op.prepareEdit(ctx)
	case op.Kind == change.MessageDeleted && root != "":
		op.root, err = op.load(ctx, root)
	}
	return err
}

// loadTwin loads the other message of a broadcast, if there is one.
func (op *amendOp) loadTwin(ctx context.Context) error {
	id, err := op.twinID(ctx)
	if err == nil && id != "" {
		op.twin, err = op.load(ctx, id)
	}
	if problem.Is(err, problem.NotFound) { // see lacksBroadcastCopy and deleteLateCopies
		return nil
	}
	return err
}

// twinID returns the ID of the other message of a broadcast, or "" if there is none.
func (op *amendOp) twinID(ctx context.Context) (topology.MessageID, error) {
	if op.message.copyOf != nil {
		return op.message.copyOf.ID, nil
	}
	op.channel.mu.Lock()
	v, t := op.channel.tail.view(), op.message.target
	op.copySeq = op.message.copySeq
	op.channel.mu.Unlock()
	op.copyDue = op.copySeq != 0 && v.head.Rev == t.Rev
	if op.copySeq == 0 || op.copySeq > v.head.Seq {
		return "", nil
	}
	m, err := v.topLevel(ctx, op.channel.sh.s.deps.History, op.Channel, op.copySeq)
	if err != nil || m.Target == nil || m.Target.ID != t.ID {
		return "", err
	}
	return m.ID, nil
}

func (op *amendOp) loadPins(ctx context.Context) (err error) {
	v := op.channel.snapshot()
	op.pins, err = v.pins(ctx, op.channel.sh.s.deps.History, op.Channel)
	op.pinsAsOf = v.head.Rev
	return err
}

func (c *openChannel) snapshot() view {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tail.view()
}
