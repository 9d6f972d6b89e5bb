package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/chat/route"
	"parley/cell/feature/emoji"
	"parley/cell/feature/streams"
	"parley/cell/store/history"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type amendIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id"`
	Key     string             `header:"Idempotency-Key" maxLength:"128" doc:"makes the request safe to retry for 24 h"`
}

type editIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id"`
	Key     string             `header:"Idempotency-Key" maxLength:"128" doc:"makes the request safe to retry for 24 h"`
	Body    chat.EditRequest
}

type broadcastIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id"`
}

type reactionIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id"`
	Name    string             `path:"name" doc:"emoji name or alias, such as thumbsup or wave::skin-tone-3"`
	Key     string             `header:"Idempotency-Key" maxLength:"128" doc:"makes the request safe to retry for 24 h"`
}

func (a *API) registerAmendments(r *route.Router) {
	const base = "/api/v1/channels/{channel_id}/messages/{message_id}"
	route.Add(r, route.Guests, http.MethodPatch, base, "edit-message", "Edit a message or a reply", http.StatusOK, chat.BodyBytesMax, a.editMessage)
	route.Add(r, route.Guests, http.MethodDelete, base, "delete-message", "Delete a message or a reply", http.StatusOK, 0, a.amendHandler(change.MessageDeleted))
	route.Add(r, route.Guests, http.MethodPut, base+"/reactions/{name}", "add-reaction", "Add the caller's reaction", http.StatusOK, 0, a.reactionHandler(change.Reacted))
	route.Add(r, route.Guests, http.MethodDelete, base+"/reactions/{name}", "remove-reaction", "Remove the caller's reaction", http.StatusOK, 0, a.reactionHandler(change.Unreacted))
	route.Add(r, route.Guests, http.MethodPut, base+"/pin", "pin-message", "Pin a message or a reply", http.StatusOK, 0, a.amendHandler(change.Pinned))
	route.Add(r, route.Guests, http.MethodDelete, base+"/pin", "unpin-message", "Unpin a message or a reply", http.StatusOK, 0, a.amendHandler(change.Unpinned))
	route.Add(r, route.Guests, http.MethodPut, base+"/broadcast", "broadcast-reply",
		"Send an existing reply to the channel", http.StatusOK, 0, a.broadcastReply)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/channels/{channel_id}/pins", "list-pins", "List a channel's pinned messages", http.StatusOK, 0, a.listPins)
}

func (a *API) editMessage(ctx context.Context, in *editIn) (*route.Body[chat.Amended], error) {
	text, rich, err := postedContent(route.CallerOf(ctx), in.Body.Text, in.Body.Rich)
	if err != nil {
		return nil, err
	}
	req := channel.Amendment{Kind: change.Edited, Message: in.Message, Key: in.Key, Text: text, Rich: rich, Version: in.Body.Version}
	if in.Body.RemoveFileIDs != nil {
		req.Remove = new([]string)
		for _, id := range *in.Body.RemoveFileIDs {
			*req.Remove = append(*req.Remove, string(id))
		}
	}
	if in.Body.FileIDs == nil {
		return a.amend(ctx, in.Channel, req)
	}
	return a.amend(ctx, in.Channel, req, *in.Body.FileIDs...)
}

func (a *API) broadcastReply(ctx context.Context, in *broadcastIn) (*route.Body[chat.Amended], error) {
	return a.amend(ctx, in.Channel, channel.Amendment{Kind: change.Message, Message: in.Message})
}

func (a *API) amendHandler(kind change.Kind) func(context.Context, *amendIn) (*route.Body[chat.Amended], error) {
	return func(ctx context.Context, in *amendIn) (*route.Body[chat.Amended], error) {
		return a.amend(ctx, in.Channel, channel.Amendment{Kind: kind, Message: in.Message, Key: in.Key})
	}
}

func (a *API) reactionHandler(kind change.Kind) func(context.Context, *reactionIn) (*route.Body[chat.Amended], error) {
	return func(ctx context.Context, in *reactionIn) (*route.Body[chat.Amended], error) {
		if kind == change.Reacted { // a reaction can be removed after its emoji has been deleted
			if _, err := emoji.Resolve(ctx, a.router, "name", in.Name); err != nil {
				return nil, err
			}
		}
		return a.amend(ctx, in.Channel, channel.Amendment{Kind: kind, Message: in.Message, Key: in.Key, Emoji: in.Name})
	}
}

// amend sends an amendment on behalf of the caller, with the uploads that an edit attaches. The channel server checks
// membership and authorship.
func (a *API) amend(
	ctx context.Context, ch topology.ChannelID, req channel.Amendment, attach ...topology.FileID,
) (*route.Body[chat.Amended], error) {
	c := route.CallerOf(ctx)
	req.Channel, req.User = topology.ChannelRef{Place: c.Place, Channel: ch}, c.User
	if req.Admin = c.Admin && req.Kind == change.MessageDeleted; req.Admin {
		if _, err := a.router.ReadableChannel(ctx, c, ch); err != nil {
			return nil, err
		}
		if err := auditDeletion(ctx, a, req); err != nil {
			return nil, err
		}
	}
	done, err := a.commitWithFiles(ctx, req, attach)
	if err != nil {
		return nil, err
	}
	if req.Kind.ChangesText() {
		a.previews.DeleteUnused(ctx, req.Channel, req.Message)
	}
	if req.Kind == change.MessageDeleted {
		a.streams.Discard(ctx, streams.Ref{Channel: req.Channel, Message: req.Message})
	}
	return route.Respond(chat.Amended{Rev: done.Rev, Changed: done.Changed}), nil
}

// auditDeletion audits an admin who is about to delete another user's message.
func auditDeletion(ctx context.Context, a *API, req channel.Amendment) error {
	m, err := a.channels.Get(ctx, req.Channel, req.Message)
	if problem.Is(err, problem.NotFound) || err == nil && (m.IsDeleted() || m.Author == req.User) {
		return nil
	}
	if err != nil {
		return err
	}
	return a.router.Audit(ctx, "channel.delete_message", string(req.Channel.Channel), "message "+string(req.Message)+" of user "+string(m.Author))
}

func (a *API) listPins(ctx context.Context, in *struct {
	Channel topology.ChannelID `path:"channel_id"`
	After   string             `query:"after" pattern:"^[0-9a-f]{32}$" doc:"pagination cursor: the next field of the previous page"`
},
) (*route.Body[chat.MessagePage], error) {
	c := route.CallerOf(ctx)
	if _, err := a.router.ReadableChannel(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	ms, err := a.channels.Pins(ctx, topology.ChannelRef{Place: c.Place, Channel: in.Channel})
	if err != nil {
		return nil, err
	}
	ms = slices.DeleteFunc(ms, func(m history.Message) bool { return in.After != "" && pinCursor(&m) >= in.After })
	out := chat.MessagePage{Messages: []chat.Message{}}
	var budget paging.Budget
	for i := range ms {
		m := history.ToWireFor(in.Channel, &ms[i], c.User)
		if !budget.Add(&m) {
			out.Next, out.HasMore = pinCursor(&ms[i-1]), true
			break
		}
		out.Messages = append(out.Messages, m)
	}
	return route.Respond(out), nil
}

// pinCursor returns a cursor that decreases along the list of pins, and stays valid if m is unpinned.
func pinCursor(m *history.Message) string {
	return fmt.Sprintf("%016x%016x", m.PinnedTS, uint64(m.Rev))
}

func (a *API) commitWithFiles(ctx context.Context, req channel.Amendment, ids []topology.FileID) (channel.Amended, error) {
	if len(ids) == 0 {
		return a.commitAmendment(ctx, req)
	}
	if err := a.checkMayAttach(ctx, req.Channel, req.User); err != nil {
		return channel.Amended{}, err
	}
	return a.files.Edit(ctx, req, ids)
}

// commitAmendment commits an amendment. It also deletes the files that a deletion or an edit removes.
func (a *API) commitAmendment(ctx context.Context, req channel.Amendment) (channel.Amended, error) {
	removesFiles := req.Kind == change.MessageDeleted || req.Kind == change.Edited && len(req.Removals()) > 0
	if !removesFiles || a.files == nil {
		return a.channels.Amend(ctx, req)
	}
	return a.files.DeleteMessage(ctx, req)
}
