package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/cell/feature/files"
	"parley/cell/feature/streams"
	"parley/cell/store/history"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type postIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Key     string             `header:"Idempotency-Key" doc:"idempotency key; equivalent to client_msg_id"`
	Body    chat.PostRequest
}

type historyIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Before  topology.MessageID `query:"before" doc:"return messages older than this message ID, date or time, newest first"`
	After   topology.MessageID `query:"after" doc:"return messages after this message ID, or starting at this date or time, oldest first; 0 starts at the first message"`
	Limit   int                `query:"limit" minimum:"1" maximum:"200" default:"50"`
}

type repliesIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id"`
	After   topology.MessageID `query:"after" doc:"return replies after this message ID, or starting at this date or time"`
	Limit   int                `query:"limit" minimum:"1" maximum:"200" default:"50"`
}

func (a *API) registerMessages(r *route.Router) {
	const base = "/api/v1/channels/{channel_id}"
	route.Add(r, route.Guests, http.MethodPost, base+"/messages", "post-message", "Post a message or a reply", http.StatusCreated, chat.BodyBytesMax, a.post)
	route.Add(r, route.Guests, http.MethodGet, base+"/messages", "list-messages", "List a channel's top-level messages", http.StatusOK, 0, a.history)
	route.Add(r, route.Guests, http.MethodGet, base+"/messages/{message_id}", "get-message", "Get a message or a reply", http.StatusOK, 0, a.message)
	route.Add(r, route.Guests, http.MethodGet, base+"/messages/{message_id}/replies", "list-replies", "List the replies in a thread, oldest first", http.StatusOK, 0, a.replies)
	a.registerAmendments(r)
	documentRich(r.OpenAPI().Components.Schemas)
}

func (a *API) post(ctx context.Context, in *postIn) (*route.Body[chat.Posted], error) {
	c := route.CallerOf(ctx)
	if c.User == "" {
		return nil, problem.New(problem.Denied, "cannot post with a service token; use a user's token")
	}
	if in.Body.ClientMsgID != "" && in.Key != "" && in.Body.ClientMsgID != in.Key {
		return nil, problem.Field("client_msg_id", "differs from the Idempotency-Key header; send one of them")
	}
	text, rich, err := postedContent(c, in.Body.Text, in.Body.Rich)
	if err != nil {
		return nil, err
	}
	p := channel.Post{
		Channel: topology.ChannelRef{Place: c.Place, Channel: in.Channel}, Author: c.User, Text: text, Rich: rich,
		Key: in.Body.ClientMsgID, Broadcast: in.Body.Broadcast,
	}
	if p.Key == "" {
		p.Key = in.Key
	}
	if in.Body.ThreadRoot != nil {
		p.Root = *in.Body.ThreadRoot
	}
	p.Trace = a.tracer.Join("gateway", c.Trace)
	done, err := a.commitPost(ctx, p, in.Body.FileIDs)
	p.Trace.End(err)
	if err == nil && in.Body.Rich != nil && in.Body.Rich.Stream == chat.StreamOpen {
		a.streams.Open(ctx, streams.Ref{Channel: p.Channel, Message: done.ID}, done.TS, rich)
	}
	if err != nil {
		return nil, err
	}
	return route.Respond(chat.Posted{MessageID: done.ID, TS: chat.Timestamp(done.TS), Seq: done.Seq, Rev: done.Rev}), nil
}

func (a *API) history(ctx context.Context, in *historyIn) (*route.Body[chat.MessagePage], error) {
	if in.Before != "" && in.After != "" {
		return nil, problem.Field("after", "can't be used together with before")
	}
	c := route.CallerOf(ctx)
	row, err := a.router.ReadableChannel(ctx, c, in.Channel)
	if err != nil {
		return nil, err
	}
	ref := topology.ChannelRef{Place: c.Place, Channel: in.Channel}
	var q history.PageQuery
	switch {
	case in.Before != "":
		q.Before, err = a.resolveCursor(ctx, "before", in.Before, row, ref)
	case in.After == "0":
		q.Forward = true
	case in.After != "":
		q.Forward = true
		q.After, err = a.resolveCursor(ctx, "after", in.After, row, ref)
	}
	if err != nil {
		return nil, err
	}
	if q.Before == 1 { // nothing precedes the first message, and 0 would select the newest
		return route.Respond(chat.MessagePage{Messages: []chat.Message{}}), nil
	}
	return respondOrFail(readMessages(ref.Channel, c.User, in.Limit, func(last topology.Seq, n int) ([]history.Message, error) {
		if q.Limit = n; q.Forward {
			q.After = cmp.Or(last, q.After)
		} else {
			q.Before = cmp.Or(last, q.Before)
		}
		return a.channels.Page(ctx, ref, q)
	}))
}

// resolveCursor converts a before or after parameter (a top-level message ID, date or time) to a
// seq.
func (a *API) resolveCursor(ctx context.Context, field string, id topology.MessageID, row directory.Channel, ref topology.ChannelRef) (topology.Seq, error) {
	if at, ok := parseTime(string(id)); ok {
		older, err := a.lastBefore(ctx, ref, at)
		if field == "before" {
			older++
		}
		return older, err
	}
	p, err := change.ParseID(id)
	if err != nil || p.ReplyRev != 0 || p.Number != row.Number {
		return 0, problem.Field(field, "must be the message_id of a top-level message of this channel, or a time")
	}
	if exists, err := a.hasMessage(ctx, ref, id, p.Seq); err != nil || exists {
		return p.Seq, err
	}
	return 0, problem.Field(field, "refers to a message that does not exist in this channel; reload the channel")
}

// hasMessage reports whether a top-level message is in history, even as a tombstone. After a loss a
// new message reuses the seq of a lost one, so the whole ID must match.
func (a *API) hasMessage(ctx context.Context, ref topology.ChannelRef, id topology.MessageID, seq topology.Seq) (bool, error) {
	heads, err := a.channels.Heads(ctx, []topology.ChannelRef{ref})
	switch {
	case err != nil || seq > heads[0].Seq:
		return false, err
	case route.CallerOf(ctx).Timeline == 0: // no seq has been reused
		return true, nil
	case seq <= heads[0].Expired.Seq: // any expired message selects the same page
		return true, nil
	}
	ms, err := a.channels.Page(ctx, ref, history.PageQuery{Before: seq + 1, Limit: 1, WithExpired: true})
	return len(ms) > 0 && ms[0].ID == id, err
}

func (a *API) message(ctx context.Context, in *struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id" doc:"a message ID, or the exact ts of a message or reply"`
},
) (*route.Body[chat.Message], error) {
	c := route.CallerOf(ctx)
	if _, err := a.router.ReadableChannel(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	m, err := a.findMessage(ctx, topology.ChannelRef{Place: c.Place, Channel: in.Channel}, in.Message)
	if err != nil {
		return nil, err
	}
	return route.Respond(history.ToWireFor(in.Channel, &m, c.User)), nil
}

func (a *API) replies(ctx context.Context, in *repliesIn) (*route.Body[chat.MessagePage], error) {
	c := route.CallerOf(ctx)
	row, err := a.router.ReadableChannel(ctx, c, in.Channel)
	if err != nil {
		return nil, err
	}
	ref := topology.ChannelRef{Place: c.Place, Channel: in.Channel}
	root, err := a.channels.Get(ctx, ref, in.Message)
	if err != nil {
		return nil, err
	}
	var after topology.Seq
	if in.After != "" {
		if after, err = a.replyCursor(ctx, ref, row, root, in.After); err != nil {
			return nil, err
		}
	}
	return respondOrFail(readMessages(ref.Channel, c.User, in.Limit, func(last topology.Seq, n int) ([]history.Message, error) {
		return a.channels.Thread(ctx, ref, in.Message, cmp.Or(last, after), n)
	}))
}

// replyCursor returns the seq of a reply within its thread. A reply's ID encodes its rev, not its
// seq, so the reply has to be looked up.
func (a *API) replyCursor(ctx context.Context, ref topology.ChannelRef, row directory.Channel, root history.Message, id topology.MessageID) (topology.Seq, error) {
	if at, ok := parseTime(string(id)); ok {
		return a.lastReplyBefore(ctx, ref, root, at)
	}
	bad := problem.Field("after", "must be the message_id of a reply in this thread, or a time")
	p, err := change.ParseID(id)
	if err != nil || p.ReplyRev == 0 || p.Number != row.Number {
		return 0, bad
	}
	lo, hi := topology.Seq(0), topology.Seq(root.ReplyCount)
	for lo < hi { // binary search: within a thread, rev increases with seq
		mid := lo + (hi-lo)/2
		at, err := a.channels.Thread(ctx, ref, root.ID, mid, 1)
		if err != nil {
			return 0, err
		}
		switch {
		case len(at) == 0 || at[0].Rev > p.ReplyRev:
			hi = mid
		case at[0].ID == id:
			return at[0].Seq, nil
		default:
			lo = mid + 1
		}
	}
	if lo == 0 && root.ExpiredReplies > 0 { // the reply is older than all remaining ones
		return 0, nil
	}
	return 0, bad
}

// readMessages builds a page of up to limit messages. It reads them in batches, so that it stops soon after
// the page is full. read returns the n messages that follow the seq last, which is 0 at first, and fewer
// only at the end of the list.
func readMessages(ch topology.ChannelID, viewer topology.UserID, limit int, read func(last topology.Seq, n int) ([]history.Message, error)) (chat.MessagePage, error) {
	page := chat.MessagePage{Messages: []chat.Message{}}
	var budget paging.Budget
	for last := topology.Seq(0); ; {
		n := min(limit+1-len(page.Messages), paging.Batch)
		batch, err := read(last, n)
		if err != nil {
			return page, err
		}
		page.Messages = slices.Grow(page.Messages, len(batch))
		for i := range batch {
			at := len(page.Messages)
			longer := append(page.Messages, history.ToWireFor(ch, &batch[i], viewer)) //nolint:gocritic // kept only if the message fits
			if page.HasMore = at == limit || !budget.AddAtMost(&longer[at], paging.MessageBound(&longer[at])); page.HasMore {
				return page, nil
			}
			page.Messages, last = longer, batch[i].Seq
		}
		if len(batch) < n {
			return page, nil
		}
	}
}

func respondOrFail[T any](v T, err error) (*route.Body[T], error) { return route.Respond(v), err }

// commitPost commits a post with the given files, if any.
func (a *API) commitPost(ctx context.Context, p channel.Post, ids []topology.FileID) (change.Change, error) {
	if len(ids) == 0 {
		return a.channels.Post(ctx, p)
	}
	if err := a.checkMayAttach(ctx, p.Channel, p.Author); err != nil {
		return change.Change{}, err
	}
	return a.files.Post(ctx, p, ids)
}

// checkMayAttach returns an error unless the cell stores files and u can read the channel. An error about the files
// must not reveal that a private channel exists.
func (a *API) checkMayAttach(ctx context.Context, ch topology.ChannelRef, u topology.UserID) error {
	if a.files == nil {
		return files.ErrUnsupported()
	}
	_, err := directory.Readable(ctx, a.directory, ch.Place, u, false, ch.Channel)
	return err
}
