// Package lost finds the changes that a workspace's retained copy has and its primary lacks, after a
// forced failover or a restore. It keeps one page in memory at a time.
package lost

import (
	"context"
	"slices"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// Copy runs an operation at cellapi.PathLost on one copy of the workspace. It sets the request's
// Generation.
type Copy func(ctx context.Context, operation string, in cellapi.LostRequest) (cellapi.LostResponse, error)

// Export compares two copies of a workspace.
type Export struct {
	Retained, Primary Copy
	// Since is the time (µs) up to which the primary is known to be complete, or 0.
	Since int64
	// Emit receives each page of changes, which may be empty, and the number of channels compared so far.
	Emit func(changes []cellapi.LostChange, channels int64) error

	channels int64
}

// Run emits the lost changes of each channel in order, and then the retained copy's audit entries
// from shortly before Since, newest first.
func (e *Export) Run(ctx context.Context) error {
	for after := topology.ChannelID(""); ; {
		page, err := e.Retained(ctx, cellapi.LostHeads, cellapi.LostRequest{Channel: after})
		if err != nil {
			return err
		}
		if len(page.Heads) == 0 {
			return e.exportAudit(ctx)
		}
		after = page.Heads[len(page.Heads)-1].Channel
		if err := e.exportChannels(ctx, page.Heads); err != nil {
			return err
		}
	}
}

// RunRewound emits the changes that a former primary rolled back in order to rejoin as the standby. Its cell
// keeps them apart from the log, so e.Retained may read any copy of the workspace, not only a retained one.
func (e *Export) RunRewound(ctx context.Context) error {
	for in := (cellapi.LostRequest{}); ; {
		page, err := e.Retained(ctx, cellapi.LostRewound, in)
		if err != nil || len(page.Changes) == 0 {
			return err
		}
		if err := e.emitMarked(ctx, page.Changes); err != nil {
			return err
		}
		in.Before += int64(len(page.Changes))
	}
}

// exportChannels compares the last change of many channels at once, because most have lost nothing.
func (e *Export) exportChannels(ctx context.Context, heads []cellapi.CopyHead) error {
	lasts := make([]cellapi.CopyRange, len(heads))
	for i, h := range heads {
		lasts[i] = cellapi.CopyRange{Channel: h.Channel, After: max(h.Rev, 1) - 1, UpTo: h.Rev}
	}
	retained, primary, err := e.stamps(ctx, lasts...)
	if err != nil {
		return err
	}
	for i, h := range heads {
		if e.channels++; lastCommon(retained[i], primary[i]) > 0 {
			continue
		}
		fork, err := e.findFork(ctx, h.Channel, min(h.Rev, primary[i].Head))
		if err != nil {
			return err
		}
		if err := e.exportRange(ctx, cellapi.CopyRange{Channel: h.Channel, After: fork, UpTo: h.Rev}, primary[i].Missing); err != nil {
			return err
		}
	}
	return e.Emit(nil, e.channels)
}

func (e *Export) stamps(ctx context.Context, ranges ...cellapi.CopyRange) (retained, primary []cellapi.ChannelStamps, err error) {
	in := cellapi.LostRequest{Ranges: ranges}
	old, err := e.Retained(ctx, cellapi.LostStamps, in)
	if err != nil {
		return nil, nil, err
	}
	current, err := e.Primary(ctx, cellapi.LostStamps, in)
	if err == nil && (len(old.Stamps) != len(ranges) || len(current.Stamps) != len(ranges)) {
		err = errIncomplete()
	}
	return old.Stamps, current.Stamps, err
}

func errIncomplete() error {
	return problem.New(problem.Internal, "a cell sent an incomplete response about the workspace's changes")
}

// lastCommon returns the position, from 1, of the last change of a range that both copies have, or 0.
func lastCommon(a, b cellapi.ChannelStamps) (position topology.Rev) {
	var n topology.Rev
	for i := range min(len(a.TS), len(b.TS)) {
		if n++; a.TS[i] != 0 && a.TS[i] == b.TS[i] {
			position = n
		}
	}
	return position
}

// findFork returns the last rev, at most upTo, that is the same change in both copies. It searches
// backward, because a change that a log no longer retains cannot be compared. The cost is proportional
// to the lost changes.
func (e *Export) findFork(ctx context.Context, ch topology.ChannelID, upTo topology.Rev) (topology.Rev, error) {
	for upTo > 0 {
		after := upTo - min(upTo, cellapi.LostPage)
		retained, primary, err := e.stamps(ctx, cellapi.CopyRange{Channel: ch, After: after, UpTo: upTo})
		if err != nil {
			return 0, err
		}
		if n := lastCommon(retained[0], primary[0]); n > 0 {
			return after + n, nil
		}
		upTo = after
	}
	return 0, nil
}

func (e *Export) exportRange(ctx context.Context, want cellapi.CopyRange, missing bool) error {
	for want.After < want.UpTo {
		page, err := e.Retained(ctx, cellapi.LostChanges, cellapi.LostRequest{Ranges: []cellapi.CopyRange{want}})
		if err != nil {
			return err
		}
		if page.Next <= want.After {
			return errIncomplete()
		}
		for i := range page.Changes {
			page.Changes[i].ChannelMissing = missing
		}
		if !missing {
			if err := e.omitDeleted(ctx, want.Channel, page.Changes); err != nil {
				return err
			}
		}
		if err := e.emitMarked(ctx, page.Changes); err != nil {
			return err
		}
		want.After = page.Next
	}
	return nil
}

// emitMarked marks the posts that the primary has from a retry, and emits the changes.
func (e *Export) emitMarked(ctx context.Context, changes []cellapi.LostChange) error {
	for page := range slices.Chunk(changes, cellapi.LostPage) {
		var posts []*cellapi.LostChange
		var in cellapi.LostRequest
		for i := range page {
			if c := &page[i]; c.ClientMsgID != "" && !c.ChannelMissing {
				posts = append(posts, c)
				in.Posts = append(in.Posts, cellapi.PostKey{Channel: c.ChannelID, Author: c.AuthorID, ClientMsgID: c.ClientMsgID})
			}
		}
		if len(posts) == 0 {
			continue
		}
		out, err := e.Primary(ctx, cellapi.LostDeleted, in)
		if err != nil {
			return err
		}
		for i := range min(len(posts), len(out.Retries)) { // a cell of the previous release sends none
			posts[i].RetriedAs = out.Retries[i]
		}
	}
	return e.Emit(changes, e.channels)
}

// omitDeleted removes the text of lost edits whose message has since been deleted in the primary.
func (e *Export) omitDeleted(ctx context.Context, ch topology.ChannelID, changes []cellapi.LostChange) error {
	in := cellapi.LostRequest{Channel: ch}
	for i := range changes {
		if changes[i].Type == chat.TypeMessageEdited {
			in.Messages = append(in.Messages, changes[i].MessageID)
		}
	}
	if len(in.Messages) == 0 {
		return nil
	}
	out, err := e.Primary(ctx, cellapi.LostDeleted, in)
	for i := range changes {
		if c := &changes[i]; c.Type == chat.TypeMessageEdited && slices.Contains(out.Deleted, c.MessageID) {
			c.Text, c.Deleted = "", true
		}
	}
	return err
}

// clockSkew is how far the retained copy's clock may have been behind the one that measured Since.
const clockSkew = time.Minute

func (e *Export) exportAudit(ctx context.Context) error {
	for in := (cellapi.LostRequest{Since: e.Since - clockSkew.Microseconds()}); ; {
		page, err := e.Retained(ctx, cellapi.LostAudit, in)
		if err != nil || len(page.Changes) == 0 {
			return err
		}
		if err := e.Emit(page.Changes, e.channels); err != nil {
			return err
		}
		in.Before = page.Before
	}
}
