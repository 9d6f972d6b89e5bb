package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/cell/change"
	"parley/cell/copies/backup"
	"parley/cell/directory"
	"parley/cell/feature/files"
	"parley/internal/auth/access"
	"parley/internal/topology"
)

// A later copy is a later restore point, or the data that the restore replaces. Usually it continues the restored point, so
// every difference between the two is a later change. After a rollback or another restore it may lack a part of the point. It then
// has older passwords and memberships too, and a difference counts only if the copy has a record of a later change.

// LaterPoints returns, oldest first, the newest point of each chain that continues after the chosen
// point. Together they have every later change that a backup recorded.
func LaterPoints(chains []backup.Chain, chosen backup.Point) (later []backup.Point) {
	order := func(a, b backup.Point) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), a.Time.Compare(b.Time)) }
	for i := range chains {
		if p, ok := backup.Newest(chains[i:i+1], time.Time{}); ok && order(p, chosen) > 0 {
			later = append(later, p)
		}
	}
	slices.SortFunc(later, order)
	return later
}

// AddLater reads a later point, and adds its erasures, deletions and reductions of access to the plan.
// Call it for the oldest point first: a user who was reactivated afterwards stays active.
func (p *Plan) AddLater(ctx context.Context, later Point, progress func(int64)) error {
	c := p.newLaterCopy()
	err := later.Read(ctx, func(r backup.Record) error {
		progress(weight(r))
		for _, page := range pagesOf(r) {
			c.addPage(page)
		}
		if r.Changes != nil {
			c.addChanges(r.Changes.Channel, r.Changes.Changes)
		}
		return nil
	})
	if err == nil { // in a part of a point, a row can be absent without being deleted
		c.merge()
	}
	return err
}

// laterCopy collects what a later copy has changed.
type laterCopy struct {
	state
	plan *Plan

	hasLastAudit bool
	oldestAudit  int64
	audited      actions // those after the point
	hasHead      map[topology.ChannelID]bool
	left         map[topology.ChannelID]map[topology.UserID]bool // true if the user's last change after the point was a removal

	// These fields are set only for a retained copy.
	live   actions // those of the open workspace
	lostAt int64   // the time of the failover or restore, in µs
}

func (p *Plan) newLaterCopy() *laterCopy {
	return &laterCopy{
		state: newState(), plan: p, audited: actions{},
		hasHead: map[topology.ChannelID]bool{}, left: map[topology.ChannelID]map[topology.UserID]bool{},
	}
}

func (c *laterCopy) addPage(page directory.TablePage) {
	c.state.addPage(page)
	c.plan.erased.addPage(page)
	if page.Table != auditTable {
		return
	}
	for _, r := range rowsOf(page) {
		e := auditPositionOf(r)
		c.hasLastAudit, c.oldestAudit = c.hasLastAudit || e == c.plan.lastAudit, min(cmp.Or(c.oldestAudit, e.id), e.id)
		if e.id > c.plan.lastAudit.id || e.ts > c.plan.asOf {
			c.audited.addAudited(r)
		}
	}
}

// hasAction reports whether an action with one of the prefixes followed the point, and the open workspace has none that supersedes it.
func (c *laterCopy) hasAction(target string, prefixes ...string) bool {
	own := c.live.latest(target, prefixes)
	return c.audited.latest(target, prefixes) > own && own <= c.lostAt
}

func (c *laterCopy) addChanges(ch topology.ChannelID, changes []change.Change) {
	at, ok := c.plan.heads[ch]
	for i := 0; ok && i < len(changes); i++ {
		next := &changes[i]
		if next.Rev == at.Rev && (next.TS == at.ts || at.ts == 0 || next.Kind == change.Forgotten) {
			c.hasHead[ch] = true
		}
		if next.Rev <= at.Rev && next.TS <= c.plan.asOf {
			continue
		}
		if next.Kind == change.Joined || next.Kind == change.Left {
			c.addMembership(ch, next)
		} else if !c.plan.Undelete {
			c.plan.addRemoval(ch, next)
		}
	}
}

func (c *laterCopy) addMembership(ch topology.ChannelID, next *change.Change) {
	if c.left[ch] == nil {
		c.left[ch] = map[topology.UserID]bool{}
	}
	for _, u := range next.Subjects {
		c.left[ch][u] = next.Kind == change.Left
	}
}

// continuesPoint reports whether the copy has everything that the point has.
func (c *laterCopy) continuesPoint() bool {
	p := c.plan
	if c.loss.Timeline > p.at.loss.Timeline && c.loss.From < p.asOf {
		return false
	}
	for ch := range c.channels {
		if p.heads[ch].Rev > 0 && !c.hasHead[ch] {
			return false
		}
	}
	return c.hasLastAudit || p.lastAudit.id == 0 || c.oldestAudit > p.lastAudit.id
}

// merge makes the copy's values the latest ones of the plan.
func (c *laterCopy) merge() {
	continues := c.continuesPoint()
	// A restore that followed the point has undone some of its grants, and this one must not bring them back.
	complete := continues || c.loss.ByRestore() && c.loss.Timeline > c.plan.at.loss.Timeline && c.loss.Until > c.plan.asOf
	c.mergeUsers(complete)
	for id := range c.plan.at.channels {
		c.mergeChannel(id, continues, complete)
	}
	c.mergeRules(continues)
	c.mergeGroups(continues)
	if continues && !c.plan.Undelete {
		c.mergeProfiles()
	}
	c.plan.addLaterRevocations(c.integrations, func(id string, actions ...string) bool { return continues || c.hasAction(id, actions...) })
	for id, was := range c.plan.at.files {
		if picture := was == files.StateAvatar || was == files.StateEmoji; picture && continues && !c.plan.Undelete {
			c.plan.deletedPictures[id] = c.files[id] != was
		}
	}
}

func (c *laterCopy) mergeUsers(complete bool) {
	p := c.plan
	webhookUsers := p.at.integrations.webhookUsers()
	for id, u := range c.users {
		if _, ok := p.at.users[id]; !ok {
			continue
		}
		latest := p.latest.Users[id]
		if complete || u.roleChanged > p.asOf {
			latest.Role = u.Role
		}
		// A user that was deactivated only with the channel of its webhooks returns with them.
		returns := p.Undelete && u.Inactive && webhookUsers[id] && !c.hasAction(string(id), "user.deactivate")
		if (complete || u.Inactive) && !returns {
			latest.Inactive, p.deactivatedBy[id] = u.Inactive, c.sources[id]
		}
		p.latest.Users[id] = latest
	}
}

// mergeProfiles keeps the later value of each field that is not empty at the point, so that no removed text returns.
func (c *laterCopy) mergeProfiles() {
	p := c.plan
	for id, u := range c.users {
		then, now := p.at.users[id].profile, u.profile
		kept := profileText{
			User: then.User, DisplayName: ifSet(then.DisplayName, now.DisplayName), Title: ifSet(then.Title, now.Title),
			Pronouns: ifSet(then.Pronouns, now.Pronouns), Phone: ifSet(then.Phone, now.Phone), Status: ifSet(then.Status, now.Status),
		}
		if delete(p.profiles, id); kept != then {
			p.profiles[id] = kept
		}
	}
}

// ifSet returns now, unless then is the zero value.
func ifSet[T comparable](then, now T) (zero T) {
	if then == zero {
		return zero
	}
	return now
}

func (c *laterCopy) mergeGroups(continues bool) {
	for id, handle := range c.plan.at.groups {
		_, exists := c.groups[id]
		recorded := c.hasAction("@"+handle, "user_group.delete") && c.hasAction("@"+handle, "user_group")
		if exists || continues || recorded {
			c.plan.deletedGroups[id] = !exists && !c.plan.Undelete
		}
	}
}

func (c *laterCopy) mergeChannel(id topology.ChannelID, continues, complete bool) {
	p := c.plan
	latest := p.latest.Channels[id]
	now, exists := c.channels[id]
	if exists && complete {
		latest.Deleted = false
	} else if !exists && (continues || c.hasAction(string(id), "channel.delete")) {
		latest.Deleted = !p.Undelete
	}
	latest.Private = latest.Private || now.private || c.hasAction(string(id), "channel.make_private")
	switch {
	case p.at.channels[id].direct: // its members never change
	case exists && complete:
		latest.Members = orEmpty(c.members[id])
	case len(c.left[id]) > 0:
		if latest.Members == nil {
			latest.Members = maps.Clone(orEmpty(p.at.members[id]))
		}
		for u, left := range c.left[id] {
			latest.Members[u] = !left
		}
	}
	p.latest.Channels[id] = latest
}

func orEmpty(members map[topology.UserID]bool) map[topology.UserID]bool {
	if members == nil {
		return map[topology.UserID]bool{}
	}
	return members
}

func (c *laterCopy) mergeRules(continues bool) {
	p, kinds := c.plan, ruleKindsByName()
	known := map[access.Rule]row{} // any row of each rule, which names its owner
	for _, rules := range []map[access.Rule]row{p.latestRules, c.rules, p.at.rules} {
		maps.Copy(known, rules)
	}
	for rule, r := range known {
		k, now := kinds[rule.Kind], c.rules[rule]
		if !p.at.hasOwner(k, now) {
			now = row{}
		}
		switch {
		case !p.at.rules[rule].exists() && !k.has(keepsAdded), !now.exists() && k.has(revoked), p.Undelete && k.has(content):
		case !c.hasOwner(k, r):
		case continues, c.hasAction(string(k.userOf(r))+r.text("channel"), append(strings.Fields(k.actions), k.name)...):
			p.latestRules[rule] = now
		}
	}
}
