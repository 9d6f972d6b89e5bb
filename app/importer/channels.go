package importer

import (
	"context"
	"slices"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// dropStale deletes channels that other imports have begun and nobody has ever seen, if this
// one needs their place.
func (im *Importer) dropStale(ctx context.Context, c *channel) error {
	for _, a := range c.stale {
		if err := remove(ctx, im.api, a.ID, a.Name, 0); err != nil {
			return err
		}
		if _, own := c.added[a.ID]; !own {
			im.warn(warnRestarted, 1, c.Channel, a.Name)
		}
		delete(c.added, a.ID)
	}
	c.stale = nil
	return nil
}

// createStaging makes the channel that nobody sees yet, if one is needed.
func (im *Importer) createStaging(ctx context.Context, c *channel) error {
	for tries := 0; c.needsStaging && c.staging == nil; tries++ {
		created := c.Created
		a, err := im.api.AdminCreateChannel(ctx, chat.AdminChannelRequest{
			Name: c.name, Topic: c.Topic, Private: c.Private, CreatedTS: &created, ImportDigest: c.digest, Origin: im.origin(c.ID),
		})
		if problem.Is(err, problem.Conflict) && tries < maxNameAttempts { // somebody was quicker
			c.name = im.names.choose(im.Prefix + c.Name)
			continue
		}
		if err != nil {
			return err
		}
		if !a.Importing {
			return concurrentImportError(a.Name)
		}
		c.staging = newPart(a)
		c.added[a.ID] = 0
	}
	im.warnDestination(c)
	return nil
}

func concurrentImportError(channel string) error {
	return problem.New(problem.Conflict, "channel %s is no longer being imported: does another import run?", channel)
}

// warnDestination tells if a channel is not where people look for it.
func (im *Importer) warnDestination(c *channel) {
	if c.isLegacy() {
		im.warn(warnLegacyImport, 1, c.Channel, c.primary().Name)
	}
	if !c.needsStaging || c.warned {
		return
	}
	c.warned = true
	if len(c.parts) == 0 {
		if preferred := im.Prefix + c.Name; c.name != "" && c.name != preferred {
			im.warn(warnChannelRenamed, 1, c.Channel, preferred+" → "+c.name)
		}
		return
	}
	last := c.parts[len(c.parts)-1]
	why := warnOlderMessages
	switch {
	case last.Private != c.Private:
		why = warnVisibilityChanged
	case last.Posted:
		why = warnNewPosts
	}
	im.warn(why, 1, c.Channel, last.Name+" → "+c.stagingName())
}

func (c *channel) stagingName() string {
	if c.staging != nil {
		return c.staging.Name
	}
	return c.name
}

// maxNameAttempts bounds how often a name may be taken between the look and the making.
const maxNameAttempts = 100

// primary is the part that mentions of the channel lead to.
func (c *channel) primary() *part {
	if len(c.parts) > 0 {
		return c.parts[0]
	}
	return c.staging
}

// publish lets people see what is new, and puts the members in. Where an import went on, they
// are in: that comes before the messages.
func (im *Importer) publish(ctx context.Context, c *channel) error {
	for _, p := range c.all() {
		touched := p.counts.messages > 0 || p.Importing || p.complete
		if !touched || p.Posted || p.Origin == "" {
			continue
		}
		if !p.complete {
			if _, err := im.api.FinishImport(ctx, p.ID); err != nil {
				return err
			}
		}
		if err := im.addMembers(ctx, c, p.ID, p.Importing); err != nil {
			return err
		}
	}
	return nil
}

// all is the parts, with the one that nobody sees yet.
func (c *channel) all() []*part {
	if c.staging == nil {
		return c.parts
	}
	return append(slices.Clip(c.parts), c.staging)
}

// addMembers puts the channel's members in. Where nothing is new, an import may have been
// cut off before it did: a batch of which nobody is there is put in then. Of the others
// somebody may have left since.
func (im *Importer) addMembers(ctx context.Context, c *channel, id topology.ChannelID, all bool) error {
	there := map[topology.UserID]bool{}
	if !all {
		us, err := im.listMembers(ctx, id)
		if err != nil {
			return err
		}
		for _, u := range us {
			there[u] = true
		}
	}
	for batch := range slices.Chunk(im.members(c), chat.BulkMax) {
		if !all && slices.ContainsFunc(batch, func(u topology.UserID) bool { return there[u] }) {
			continue
		}
		if _, err := im.api.AddMembers(ctx, id, batch); err != nil {
			return err
		}
	}
	return nil
}

// listMembers are those who are in a channel of the workspace.
func (im *Importer) listMembers(ctx context.Context, id topology.ChannelID) (all []topology.UserID, err error) {
	for after := ""; ; {
		page, err := im.api.Members(ctx, id, after, chat.BulkMax)
		if err != nil {
			return nil, err
		}
		all = append(all, page.UserIDs...)
		if after = page.Next; after == "" {
			return all, nil
		}
	}
}

// removeFormerMembers takes those out of a private channel who have left it in Slack: what comes now was
// said without them. Who isn't in Slack was let in here, and stays. An export that names no
// members says nothing of them.
func (im *Importer) removeFormerMembers(ctx context.Context, c *channel, id topology.ChannelID) error {
	if !c.Private || len(c.Members) == 0 {
		return nil
	}
	there, err := im.listMembers(ctx, id)
	if err != nil {
		return err
	}
	gone := make(map[topology.UserID]bool, len(im.users))
	for _, u := range im.users {
		gone[u] = true
	}
	for _, u := range im.members(c) {
		delete(gone, u)
	}
	for _, u := range there {
		if !gone[u] {
			continue
		}
		if _, err := im.api.RemoveMember(ctx, id, u); err != nil && !problem.Is(err, problem.NotFound) {
			return err
		}
		im.warn(warnMemberLeft, 1, c.Channel, c.Name)
	}
	return nil
}

// members are the channel's as people of the workspace. Two accounts may be one person.
func (im *Importer) members(c *channel) []topology.UserID {
	seen := make(map[topology.UserID]bool, len(c.Members))
	ids := make([]topology.UserID, 0, len(c.Members))
	for _, m := range c.Members {
		if id := im.users[m]; id != "" && !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	return ids
}

// memberCount is how many members the channel has, or would have: those whom a dry run
// would add have no ids yet.
func (im *Importer) memberCount(c *channel) int {
	n := len(im.members(c))
	for _, m := range c.Members {
		if id, ok := im.users[m]; ok && id == "" {
			n++
		}
	}
	return n
}

// results tells of every channel that has something of the export, in its order.
func (im *Importer) results(all []*channel) []Result {
	var out []Result
	for _, c := range all {
		parts, before := c.all(), len(out)
		for i, p := range parts {
			if p.counts.messages == 0 && (i < len(parts)-1 || len(out) > before) {
				continue
			}
			added := c.added[p.ID]
			out = append(out, Result{
				Channel: p.Name, ID: p.ID, Messages: p.counts.messages, Threads: len(p.counts.threads), Replies: p.counts.replies,
				Members: im.memberCount(c), Already: !p.Importing && added == 0, Added: added, From: c.Name,
			})
		}
	}
	return out
}
