package importer

import (
	"slices"

	"parley/internal/slack"
	"parley/internal/wire/chat"
)

// convert returns the API form of m, to be stored at ts.
func (im *Importer) convert(m *slack.Message, ts chat.Timestamp) chat.ImportMessage {
	out := chat.ImportMessage{
		UserID: im.users[m.User], TS: ts, Text: im.rewriteMentions(m.Text), PinnedBy: im.users[m.PinnedBy], Broadcast: m.Broadcast,
		Reactions: im.convertReactions(m), Rich: im.rewriteRich(m.Rich),
	}
	if m.Edited != 0 {
		out.EditedTS = new(max(m.Edited, ts))
	}
	return out
}

func (im *Importer) convertReactions(m *slack.Message) (out []chat.ImportReaction) {
	for _, r := range m.Reactions {
		to := chat.ImportReaction{Name: r.Name}
		for _, u := range r.Users {
			if id := im.users[u]; !slices.Contains(to.UserIDs, id) { // two Slack accounts can map to one user
				to.UserIDs = append(to.UserIDs, id)
			}
		}
		out = append(out, to)
	}
	return out
}

// countDifferences counts the ways in which a message that was imported earlier differs from the
// export. An import never changes such a message, because users may have amended it in Parley.
func (im *Importer) countDifferences(c *channel, stored fingerprint, m *slack.Message) {
	if stored.expired {
		c.expired++
	}
	if stored.hidden {
		return
	}
	switch _, same := stored.matchText(m); {
	case same || stored.textReplaced(m):
	case stored.inEarlierFormat(m):
		c.earlierFormat++
	default:
		c.edits++
	}
	c.unattached += max(0, int(im.countWanted(m))-int(stored.files))
	reactions := 0
	for _, r := range im.convertReactions(m) {
		reactions += len(r.UserIDs)
	}
	if int(stored.reactions) < reactions || m.PinnedBy != "" && !stored.pinned || m.Broadcast && !stored.broadcast {
		c.incomplete++
	}
}

// warnDifferences reports the counts of countDifferences.
func (im *Importer) warnDifferences(c *channel) {
	im.warnDeleted(c)
	im.warn(warnEdited, c.edits, c.Channel, c.primary().Name)
	im.warn(warnEarlierFormat, c.earlierFormat, c.Channel, c.primary().Name)
	im.warn(warnExpired, c.expired, c.Channel, c.primary().Name)
	im.warn(warnFileLate, c.unattached, c.Channel, c.primary().Name)
	im.warn(warnAmended, c.incomplete, c.Channel, c.primary().Name)
}
