package streams

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"

	"parley/cell/chat/route"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type appendIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Message topology.MessageID `path:"message_id"`
	Key     string             `header:"Idempotency-Key" maxLength:"128" doc:"makes the request safe to retry during the stream's next 255 appends"`
	Body    chat.AppendRequest
}

type statusIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Body    chat.ThreadStatusRequest
}

type handlers struct {
	router  *route.Router
	service *Service
}

// Register adds the package's routes to r.
func Register(r *route.Router, s *Service) {
	h := &handlers{router: r, service: s}
	const base = "/api/v1/channels/{channel_id}"
	route.Add(r, route.Members, http.MethodPost, base+"/streams/{message_id}", "append-to-message", "Append to a message that the calling bot is streaming", http.StatusOK, chat.BodyBytesMax, h.append)
	route.Add(r, route.Members, http.MethodPut, base+"/thread_status", "set-thread-status", "Show what the calling bot is doing in a thread", http.StatusNoContent, chat.BodyBytesMax, h.setStatus)
}

func (h *handlers) append(ctx context.Context, in *appendIn) (*route.Body[chat.Appended], error) {
	c := route.CallerOf(ctx)
	if err := h.checkWriter(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	ref := Ref{Channel: topology.ChannelRef{Place: c.Place, Channel: in.Channel}, Message: in.Message}
	out, err := h.service.append(ctx, ref, c.User, cmp.Or(in.Key, rand.Text()), in.Body)
	return route.Respond(out), err
}

// setStatus sends the status to the connected members of the channel. Delivery is best effort.
func (h *handlers) setStatus(ctx context.Context, in *statusIn) (*struct{}, error) {
	c := route.CallerOf(ctx)
	if err := h.checkWriter(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	root, err := h.service.deps.Channels.Get(ctx, topology.ChannelRef{Place: c.Place, Channel: in.Channel}, in.Body.ThreadRoot)
	if problem.Is(err, problem.NotFound) || problem.Is(err, problem.Invalid) || err == nil && root.Root != "" {
		err = problem.Field("thread_root", "must be the message_id of a top-level message of this channel")
	}
	if err == nil {
		e := chat.ThreadStatusEvent{Type: chat.TypeThreadStatus, ChannelID: in.Channel, ThreadRoot: root.ID, UserID: c.User, Status: in.Body.Status}
		h.router.SendToChannel(in.Channel, e)
	}
	return nil, err
}

// checkWriter returns an error unless the caller is a bot that may reply in the channel.
func (h *handlers) checkWriter(ctx context.Context, c route.Caller, ch topology.ChannelID) error {
	if !c.Bot {
		return problem.New(problem.Denied, "only bots can stream messages and set a status")
	}
	row, err := h.router.ReadableChannel(ctx, c, ch)
	if err != nil {
		return err
	}
	_, member, err := h.router.Cache.Member(ctx, c.Place, ch, c.User)
	if err == nil && !member && !row.Private {
		member, err = h.router.Cache.PostsWithoutJoining(ctx, c.Place, c.User)
	}
	switch {
	case err != nil:
		return err
	case !member:
		return problem.New(problem.Denied, "you are not a member of this channel; join it first")
	case row.Archived:
		return problem.New(problem.Conflict, "the channel is archived and read-only; unarchive it first")
	}
	return nil
}
