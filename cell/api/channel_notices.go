package api

import (
	"context"
	"slices"

	"parley/cell/chat/route"
	"parley/cell/store/router"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

type noticesIn struct {
	After string `query:"after" doc:"pagination cursor: the next field of the previous page"`
	Limit int    `query:"limit" minimum:"1" maximum:"200" default:"200"`
}

func errNoNotices() error {
	return problem.New(problem.Denied, "a service token has no notices; use a user's token")
}

func (a *API) listNotices(ctx context.Context, in *noticesIn) (*route.Body[chat.ChannelNoticePage], error) {
	c := route.CallerOf(ctx)
	if c.User == "" {
		return nil, errNoNotices()
	}
	all, err := a.router.Cache.ChannelNotices(ctx, c.Place, c.User)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(n chat.ChannelNotice) bool { return in.After != "" && n.ID >= in.After })
	out := chat.ChannelNoticePage{Notices: append([]chat.ChannelNotice{}, all[:min(len(all), in.Limit)]...)}
	if len(all) > in.Limit {
		out.Next = all[in.Limit-1].ID
	}
	out.Notices, out.Next, out.HasMore = paging.Trim(out.Notices, out.Next, func(n *chat.ChannelNotice) string { return n.ID })
	return route.Respond(out), nil
}

func (a *API) dismissNotices(ctx context.Context, in *route.Body[chat.DismissNoticesRequest]) (*struct{}, error) {
	c := route.CallerOf(ctx)
	if c.User == "" {
		return nil, errNoNotices()
	}
	err := a.router.Cache.DismissNotices(ctx, c.Place, c.User, in.Body.IDs)
	if err == nil && a.bus != nil {
		event := chat.Encode(chat.NoticesChangedEvent{Type: chat.TypeNoticesChanged})
		a.bus.Publish(router.UserTopic(c.User), router.Notice{Kind: router.NoticeEvent, Event: string(event)}.Encode())
	}
	return nil, err
}
