package notify

import (
	"context"
	"slices"
	"time"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/inbox"
	"parley/cell/store/history"
	"parley/cell/store/presence"
	"parley/cell/store/readstate"
	"parley/internal/locale"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// notice is the notification of one user about one post.
type notice struct {
	job     *job
	user    topology.UserID
	trigger trigger
}

// checked is the state of a post and of some of its recipients just before sending.
type checked struct {
	summary    summary
	forGuests  summary // set if one of the users is a guest
	users      map[topology.UserID]directory.User
	languages  map[topology.UserID]locale.Language
	recipients map[topology.UserID]*recipient // without devices that are signed out
	suppressed map[topology.UserID]reason
	statuses   map[topology.UserID]presence.Status
	triggers   map[topology.UserID]trigger // of the current text; nil unless the message was edited
}

// contentFor returns what the notification says to one of the users.
func (c *checked) contentFor(u topology.UserID) content {
	if c.users[u].Guest {
		return c.forGuests.content(c.languages[u])
	}
	return c.summary.content(c.languages[u])
}

// reasonAgainst returns why a notice must not be sent to a target, or "" if it must. It updates the
// notice's trigger if an edit has changed it.
func (c *checked) reasonAgainst(n *notice, target string) reason {
	if t, edited := c.triggers[n.user]; edited {
		if t == triggerNone || target == kindEmail && !t.inDigests() {
			return reasonNoTrigger
		}
		n.trigger = t
	}
	if why := c.suppressed[n.user]; why != "" {
		return why
	}
	if n.trigger == triggerHere && c.statuses[n.user] == presence.Offline {
		return reasonOffline
	}
	return ""
}

// suppressAll cancels the notifications of all the given users.
func (c *checked) suppressAll(us []topology.UserID, why reason) *checked {
	for _, u := range us {
		c.suppressed[u] = why
	}
	return c
}

// recheckDelay returns how long a notification waits for a second check if its user is active.
// Presence stays online for up to 45 s after a laptop is closed or a gateway crashes. The delay shrinks
// with a push delay below the default, and 0 disables the second check.
func (s *Service) recheckDelay() time.Duration {
	const stalePresenceMax, factor = 45 * time.Second, 9
	return min(stalePresenceMax, factor*s.cfg.PushDelay)
}

// check reads everything that can cancel the notifications of users about a post.
func (e *engine) check(ctx context.Context, ws directory.Workspace, p *post, us []topology.UserID) (*checked, error) {
	c := &checked{recipients: map[topology.UserID]*recipient{}, suppressed: map[topology.UserID]reason{}}
	var err error
	if c.users, err = e.dir.UsersByID(ctx, ws.Place(), us); err != nil {
		return nil, err
	}
	m, err := e.loadMessage(ctx, p)
	if err == nil {
		c.summary, err = e.loadSummary(ctx, ws, p, &m, false)
	}
	if err == nil && slices.ContainsFunc(us, func(u topology.UserID) bool { return c.users[u].Guest }) {
		c.forGuests, err = e.loadSummary(ctx, ws, p, &m, true)
	}
	switch {
	case problem.Is(err, problem.NotFound):
		return c.suppressAll(us, reasonDeleted), nil
	case err != nil:
		return nil, err
	case m.EditedRev != 0 && !channel.Posted(&m.Change):
		return c.suppressAll(us, reasonImported), nil
	}
	if c.statuses, err = e.deps.Presence.Read(ctx, ws.Place(), us); err != nil {
		return nil, err
	}
	rs, err := e.loadRecipients(ctx, p.channel, us)
	if err != nil {
		return nil, err
	}
	if err := e.omitSignedOut(ctx, ws.Place(), rs, c.users); err != nil {
		return nil, err
	}
	for _, r := range rs {
		c.recipients[r.id] = r
	}
	if m.EditedRev != 0 {
		if c.triggers, err = e.currentTriggers(ctx, p, &m, rs); err != nil {
			return nil, err
		}
	}
	c.languages = inbox.Languages(ctx, e.deps.ReadState, ws.Place(), us...)
	return c, e.findSuppressed(ctx, p, us, c)
}

func (e *engine) findSuppressed(ctx context.Context, p *post, us []topology.UserID, c *checked) error {
	memberships, err := e.dir.Memberships(ctx, p.channel, us)
	if err != nil {
		return err
	}
	mutes, err := e.channelRecords(ctx, p.channel, readstate.KindMute, us)
	if err != nil {
		return err
	}
	read, err := e.readers(ctx, p, us)
	if err != nil {
		return err
	}
	for _, u := range us {
		user := c.users[u]
		switch level, _ := c.recipients[u].level(); {
		case user.Inactive || !wasMember(memberships, u, p):
			c.suppressed[u] = reasonNotMember
		case level == chat.NotifyNone:
			c.suppressed[u] = reasonLevelNone
		case mutes[u].Value != "":
			c.suppressed[u] = reasonMuted
		case e.dnd.At(user.Profile.DND, user.Profile.TimeZone, time.Now()).Active:
			c.suppressed[u] = reasonDND
		case read[u]:
			c.suppressed[u] = reasonRead
		case c.statuses[u] == presence.Online:
			c.suppressed[u] = reasonActive
		case e.tooOld(p):
			c.suppressed[u] = reasonTooOld
		}
	}
	return nil
}

// readers returns which of the users have read a post. Reading the channel does not mark a reply in
// a thread as read.
func (s *Service) readers(ctx context.Context, p *post, us []topology.UserID) (map[topology.UserID]bool, error) {
	replies, err := s.replyStates(ctx, p, us)
	if err != nil {
		return nil, err
	}
	users := make([]readstate.User, len(us))
	for i, u := range us {
		users[i] = readstate.User{Place: p.channel.Place, ID: u}
	}
	positions, err := s.deps.ReadState.MarksOf(ctx, users)
	if err != nil {
		return nil, err
	}
	read := make(map[topology.UserID]bool, len(us))
	for i, u := range us {
		at := positions[i][p.channel.Channel]
		if p.Root == "" {
			read[u] = at.Seq >= p.Seq
		} else {
			read[u] = replies[u].Read || at.Rev == p.Rev || p.inChannel() && at.Seq > p.HeadSeq
		}
	}
	return read, nil
}

// loadMessage returns the current state of a post, or NotFound if it was deleted or has expired.
func (s *Service) loadMessage(ctx context.Context, p *post) (m history.Message, err error) {
	if s.deps.Channels != nil {
		m, err = s.deps.Channels.Get(ctx, p.channel, p.ID)
	} else {
		m, err = history.GetAt(ctx, s.deps.History, p.channel, history.PositionOf(p.Root, p.Seq))
	}
	if err == nil && m.IsDeleted() {
		err = problem.New(problem.NotFound, "the message was deleted")
	}
	return m, err
}
