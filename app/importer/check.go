package importer

import (
	"context"
	"slices"

	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Check reads the channels back, page by page, as any client would, and looks for every
// message of the file: its author, time, text and thread, by the rules that Run goes by.
// What other exports brought there, and what people have said since, doesn't matter. It
// changes nothing. An error that is ErrDiffers names the first difference.
func (im *Importer) Check(ctx context.Context) ([]Result, error) {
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
				all[i].parts = append(all[i].parts, newPart(a))
			}
		}
		if len(all[i].parts) == 0 {
			if slices.ContainsFunc(made[""], func(a chat.AdminChannel) bool { return a.ImportDigest == im.legacyDigest(ch) }) {
				return nil, mismatchf("channel %s was imported by an earlier version of Parley: drop it and import it again to compare it", ch.Name)
			}
			return nil, mismatchf("channel %s of the file is not in the workspace, or its import is not finished", ch.Name)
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
	im.notes = nil // nobody gets a name here
	for i, p := range im.userResults {
		if p.Outcome != chat.UserFound {
			return mismatchf("%s (%s) of the file is not in the workspace", p.SlackName, im.export.Users[i].ID)
		}
	}
	return nil
}

func mismatchf(format string, args ...any) error {
	return problem.Wrap(ErrDiffers, problem.Conflict, format, args...)
}

func (im *Importer) checkChannel(ctx context.Context, c *channel) error {
	whole := im.digestOf(c.Channel, "")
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
		if m.Absent != 0 { // its replies tell whether it is there
			absent[m.TS] = m.Absent
			continue
		}
		p, s, in := c.findExisting(&m)
		if !in {
			return mismatchf("channel %s: the message of %s is missing", c.primary().Name, m.TS)
		}
		p.counts.add(&m)
		if err := im.compareMessage(p, s, &m, absent, p.ImportDigest == whole); err != nil {
			return err
		}
		if s.words != hashWords(m.Text) {
			c.edits++
		}
	}
	if c.edits > 0 {
		im.warn(warnEdited, c.edits, c.Channel, c.primary().Name)
	}
	return im.checkMembers(c)
}

// compareMessage compares a message with the file's. One that another export brought may have been
// edited in Slack since.
func (im *Importer) compareMessage(p *part, got fingerprint, want *slack.Message, absent map[chat.Timestamp]chat.Timestamp, strict bool) error {
	root := want.Root
	if own, ok := absent[root]; ok {
		root = own
	}
	switch {
	case got.author != hashString(string(im.users[want.User])):
		return mismatchf("channel %s: the message of %s is by somebody else than in the file (%s)", p.Name, want.TS, want.User)
	case strict && got.text != hashString(im.rewriteMentions(want.Text)):
		return mismatchf("channel %s: the message of %s has another text than in the file", p.Name, want.TS)
	case (got.root == 0) != (root == 0), root != 0 && topology.Seq(got.root) != p.seq(root):
		return mismatchf("channel %s: the message of %s is in another thread than in the file", p.Name, want.TS)
	}
	return nil
}

// checkMembers looks for the members where nobody has posted: elsewhere some may have left.
func (im *Importer) checkMembers(c *channel) error {
	p := c.parts[len(c.parts)-1]
	if want := len(im.members(c)); !p.Posted && p.MemberCount < want {
		return mismatchf("channel %s: has %d members, the file %d", p.Name, p.MemberCount, want)
	}
	return nil
}
