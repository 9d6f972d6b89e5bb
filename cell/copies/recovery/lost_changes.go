package recovery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// lostPageBytes is the amount of text after which a page takes no further change.
const lostPageBytes = 256 << 10

// changes describes the first changes of a range.
func (l *LostReader) changes(ctx context.Context, p topology.Place, want cellapi.CopyRange) (out cellapi.LostResponse, err error) {
	if want.After >= want.UpTo {
		return out, problem.Field("ranges", "must not be empty")
	}
	row, err := l.Directory.Channel(ctx, p, want.Channel)
	if err != nil {
		return out, err
	}
	want.UpTo = min(want.UpTo, want.After+cellapi.LostPage)
	cs, err := l.Log.ReadChanges(ctx, p, want)
	if err != nil {
		return out, err
	}
	names, err := l.userNames(ctx, p, row, cs)
	if err != nil {
		return out, err
	}
	size := 0
	for i := 0; i < len(cs) && size < lostPageBytes; i++ {
		c := &cs[i]
		if out.Next = c.Rev; !isExported(c) {
			continue
		}
		line := describe(c, row, names)
		if c.TextOf() != 0 {
			if err := l.addContent(ctx, topology.ChannelRef{Place: p, Channel: row.ID}, c, &line); err != nil {
				return out, err
			}
		}
		const bytesPerName = 32
		out.Changes, size = append(out.Changes, line), size+c.ContentBytes()+bytesPerName*len(line.Users)
	}
	return out, nil
}

// isExported reports whether a user made a change. A message with a target repeats a reply.
func isExported(c *change.Change) bool {
	return c.Kind != change.Forgotten && c.Kind != change.Expired && (c.Kind != change.Message || c.Target == nil)
}

// userNames holds names by user ID.
type userNames map[topology.UserID]directory.User

func (n userNames) of(us ...topology.UserID) []string {
	out := make([]string, len(us))
	for i, u := range us {
		out[i] = cmp.Or(n[u].Name, string(u))
	}
	return out
}

func (l *LostReader) userNames(ctx context.Context, p topology.Place, row directory.Channel, cs []change.Change) (userNames, error) {
	ids := row.Participants.IDs()
	for i := range cs {
		ids = append(append(ids, cs[i].Author), cs[i].Subjects...)
	}
	slices.Sort(ids)
	return l.Directory.UsersByID(ctx, p, slices.Compact(ids))
}

// describe converts a change, without the content of a message.
func describe(c *change.Change, row directory.Channel, names userNames) cellapi.LostChange {
	line := cellapi.LostChange{
		Type: c.Kind.Event(), TS: chat.Timestamp(c.TS), ChannelID: row.ID, Channel: row.Name, Private: row.Private,
		AuthorID: c.Author, Author: names[c.Author].Name, MessageID: c.ID, ThreadRoot: c.Root, Emoji: c.Emoji,
	}
	if row.IsDirect() {
		line.Channel, line.Participants = "", names.of(row.Participants.IDs()...)
	}
	switch {
	case c.Kind.IsPost():
		line.ClientMsgID = c.ClientMsgID
	case c.Kind.Amends() && c.Target != nil:
		line.MessageID, line.ThreadRoot = c.Target.ID, c.Target.Root
	case c.Kind.ChangesMembers():
		line.Users = names.of(c.Subjects...)
	case c.Kind == change.Updated:
		line.Text = c.Text
	}
	return line
}

// addContent adds the text and file names of a post or an edit, unless its message is deleted or has
// expired.
func (l *LostReader) addContent(ctx context.Context, ch topology.ChannelRef, c *change.Change, line *cellapi.LostChange) error {
	m, err := l.Channels.Get(ctx, ch, line.MessageID)
	if err != nil && !problem.Is(err, problem.NotFound) {
		return err
	}
	if line.Deleted = err != nil || m.IsDeleted(); !line.Deleted {
		*line = withContent(*line, c)
	}
	return nil
}

func withContent(line cellapi.LostChange, c *change.Change) cellapi.LostChange {
	if c.TextOf() != 0 && c.Flags&change.Superseded == 0 {
		line.Text, line.Files = c.Text, nil
		for _, f := range c.Files {
			line.Files = append(line.Files, f.Name)
		}
	}
	return line
}

// audit describes a page of the audit log. It shows the changes that are not in any channel, such as
// deactivations.
func (l *LostReader) audit(ctx context.Context, p topology.Place, since, before int64) (out cellapi.LostResponse, err error) {
	entries, err := l.Directory.AuditLog(ctx, p, directory.AuditFilter{Since: time.UnixMicro(since)}, before, cellapi.LostPage)
	if err != nil {
		return out, err
	}
	names, err := l.Directory.AuditNames(ctx, p, entries)
	for _, e := range entries {
		out.Before = e.ID
		out.Changes = append(out.Changes, cellapi.LostChange{
			Type: cellapi.LostTypeAudit, TS: chat.Timestamp(e.TS), AuthorID: e.Actor, Author: names[string(e.Actor)],
			Action: e.Action, Target: cmp.Or(names[e.Target], e.Target), Text: e.Detail,
		})
	}
	return out, err
}
