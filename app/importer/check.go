package importer

import (
	"context"
	"slices"

	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Check reads the imported channels through the client API and verifies the author, time, text and
// thread of every exported message, using the same matching rules as Run. It ignores messages from
// other exports and later posts, and modifies nothing. The first mismatch is returned as an error
// that wraps ErrDiffers.
func (im *Importer) Check(ctx context.Context) (_ []Result, err error) {
	defer im.deleteIndexes(&err)
	if err := im.export.CheckComplete(); err != nil && !im.AllowPartial {
		return nil, err
	}
	made, err := im.listImported(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]*channel, len(im.export.Channels))
	for i := range all {
		ch := &im.export.Channels[i]
		all[i] = &channel{Channel: ch, added: map[topology.ChannelID]int{}}
		for _, a := range made[im.origin(ch.ID)] {
			if !a.Importing {
				all[i].parts = append(all[i].parts, im.newPart(a))
			}
		}
		if len(all[i].parts) == 0 {
			if slices.ContainsFunc(made[""], func(a chat.AdminChannel) bool { return a.ImportDigest == im.legacyDigest(ch) }) {
				return nil, mismatchf("channel %s was imported by an earlier version of Parley and cannot be verified; drop it and import it again", ch.Name)
			}
			return nil, mismatchf("exported channel %s is not in the workspace, or its import is incomplete", ch.Name)
		}
		im.channels[ch.ID] = all[i].parts[0].ID
	}
	if err := im.checkUsers(ctx); err != nil {
		return nil, err
	}
	if err := forEach(ctx, all, im.checkChannel); err != nil {
		return nil, err
	}
	return im.results(all), nil
}

func (im *Importer) checkUsers(ctx context.Context) error {
	if err := im.putUsers(ctx, true); err != nil {
		return err
	}
	us, err := listUsers(ctx, im.api)
	if err != nil {
		return err
	}
	im.bots = map[uint32]bool{}
	for _, u := range us { // release 0.2.0 gave the posts of Mattermost's slash commands to bots
		im.bots[hashString(string(u.ID))] = u.Bot && im.export.Product() != slack.Product
	}
	im.notes = nil // a check renames no users, so discard those warnings
	for i, p := range im.userResults {
		if p.Outcome != chat.UserFound {
			return mismatchf("exported user %s (%s) is not in the workspace", p.SlackName, im.export.Users[i].ID)
		}
	}
	return nil
}

func mismatchf(format string, args ...any) error {
	return problem.Wrap(ErrDiffers, problem.Conflict, format, args...)
}

func (im *Importer) checkChannel(ctx context.Context, c *channel) error {
	whole := []string{im.digestOf(c.Channel, ""), im.digestOf(c.Channel, takeOverSubset)}
	for i, p := range c.parts {
		read, err := im.read(ctx, p.AdminChannel)
		if err != nil {
			return err
		}
		c.parts[i] = read
	}
	absent := map[chat.Timestamp]chat.Timestamp{}
	for m, err := range c.Messages() {
		if err != nil {
			return err
		}
		im.progress.done.Add(1)
		if m.Absent != 0 { // placeholder root; verified through its replies
			absent[m.TS] = m.Absent
			continue
		}
		p, s, in := c.findExisting(&m)
		if !in {
			return mismatchf("channel %s: message at %s is missing", c.primary().Name, m.TS)
		}
		p.counts.add(&m)
		if p.isDirect() {
			im.warn(warnUnverified, 1, c.Channel, c.Name)
			continue
		}
		if err := im.compareMessage(p, s, &m, absent, slices.Contains(whole, p.ImportDigest)); err != nil {
			return err
		}
		im.countDifferences(c, s, &m)
	}
	c.countThreads()
	im.warnDifferences(c)
	return im.checkMembers(c)
}

// compareMessage compares an imported message with the exported one. It compares the text only if
// strict is set, because a message from another export may have been edited in Slack since.
func (im *Importer) compareMessage(p *part, got fingerprint, want *slack.Message, absent map[chat.Timestamp]chat.Timestamp, strict bool) error {
	root := want.Root
	if own, ok := absent[root]; ok {
		root = own
	}
	text, same := got.matchText(want)
	switch {
	case got.expired:
	case got.author != hashString(string(im.users[want.User])) && !im.bots[got.author]:
		return mismatchf("channel %s: author of message at %s differs from the export (%s)", p.Name, want.TS, want.User)
	case strict && !got.textReplaced(want) && want.Text != slack.NoticePlaceholder && (!same || got.text != hashText(im.rewriteMentions(text))):
		return mismatchf("channel %s: text of message at %s differs from the export", p.Name, want.TS)
	case (got.root == 0) != (root == 0), root != 0 && !p.expired(root) && topology.Seq(got.root) != p.seq(root):
		return mismatchf("channel %s: thread of message at %s differs from the export", p.Name, want.TS)
	}
	return nil
}

// checkMembers verifies the member count. It skips channels with new posts, which members may have
// left since.
func (im *Importer) checkMembers(c *channel) error {
	p := c.parts[len(c.parts)-1]
	if want := len(im.members(c)); !p.Posted && !p.isDirect() && p.MemberCount < want {
		return mismatchf("channel %s has %d members, but the export has %d", p.Name, p.MemberCount, want)
	}
	return nil
}
