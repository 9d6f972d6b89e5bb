package api

import (
	"context"
	"net/http"

	"parley/cell/chat/permissions"
	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/internal/ids"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Channels provides access to channels and their members.
type Channels interface {
	Channel(ctx context.Context, p topology.Place, ch topology.ChannelID) (directory.Channel, error)
	ChannelByName(ctx context.Context, p topology.Place, name string) (directory.Channel, error)
	FindChannels(ctx context.Context, p topology.Place, u topology.UserID, f directory.ChannelFilter, after string, limit int) ([]directory.Channel, error)
	Memberships
	Imports(ctx context.Context, p topology.Place, after string, limit int) ([]directory.Channel, error)
	FinishImport(ctx context.Context, p topology.Place, ch topology.ChannelID) error
}

// Memberships provides access to the members of channels and direct conversations.
type Memberships interface {
	Member(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID) (directory.Membership, bool, error)
	Members(ctx context.Context, p topology.Place, ch topology.ChannelID, after topology.UserID, limit int) ([]topology.UserID, error)
	MemberCount(ctx context.Context, p topology.Place, ch topology.ChannelID) (int, error)
	Conversations(ctx context.Context, p topology.Place, u topology.UserID, onlyOpen bool, after topology.ChannelID, limit int) ([]directory.Conversation, error)
}

// Roster changes memberships; see package roster.
type Roster interface { //nolint:interfacebloat // one method per kind of change
	Create(ctx context.Context, p topology.Place, ch directory.Channel, members []topology.UserID) (directory.Channel, error)
	Add(ctx context.Context, p topology.Place, ch topology.ChannelID, us []topology.UserID, by topology.UserID) (topology.Rev, error)
	Remove(ctx context.Context, p topology.Place, ch topology.ChannelID, u, by topology.UserID) (topology.Rev, error)
	Delete(ctx context.Context, ch topology.ChannelRef, atRev topology.Rev, by topology.UserID) error
	Update(ctx context.Context, ref topology.ChannelRef, by topology.UserID, edit directory.ChannelEdit) (directory.Channel, error)
	ApplyOutboxes(ctx context.Context, p topology.Place, chs []topology.ChannelID) error
	LogDefaultJoins(ctx context.Context, p topology.Place)
	OpenConversation(ctx context.Context, p topology.Place, u topology.UserID, others []topology.UserID) (directory.Channel, error)
	CloseConversation(ctx context.Context, ref topology.ChannelRef, u topology.UserID) error
}

type pageIn struct {
	After string `query:"after" doc:"pagination cursor: the next field of the previous page"`
	Limit int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
}

type channelsIn struct {
	After string `query:"after" doc:"pagination cursor: the next field of the previous page"`
	Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"50"`
	All   bool   `query:"all" doc:"admins only: include private channels that the caller is not a member of"`
	Mine  bool   `query:"mine" doc:"return only channels that the caller is a member of"`
	Query string `query:"q" maxLength:"80" doc:"return only channels whose name contains this text"`

	Member  topology.UserID `query:"member" doc:"return only channels that this user is a member of"`
	Purpose bool            `query:"purpose" doc:"include each channel's purpose"`
}

type getChannelIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Purpose bool               `query:"purpose" doc:"include the channel's purpose"`
}

type channelIn struct {
	Channel topology.ChannelID `path:"channel_id"`
}

type createChannelIn struct {
	Body chat.CreateChannelRequest
}

func (a *API) registerChannels(r *route.Router) {
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/channels", "list-channels", "List the channels visible to the caller", http.StatusOK, 0, a.listChannels)
	route.Add(r, route.Members, http.MethodPost, "/api/v1/channels", "create-channel", "Create a channel and join it", http.StatusCreated, chat.BodyBytesMax, a.createChannel)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/channels/{channel_id}", "get-channel", "Get a channel", http.StatusOK, 0, a.getChannel)
	route.Add(r, route.Members, http.MethodPatch, "/api/v1/channels/{channel_id}", "update-channel", "Change a channel's name, topic or other settings", http.StatusOK, chat.BodyBytesMax, a.updateChannel)
	a.registerConversations(r)
}

func (a *API) listChannels(ctx context.Context, in *channelsIn) (*route.Body[chat.ChannelPage], error) {
	c := route.CallerOf(ctx)
	filter := directory.ChannelFilter{All: c.Reads || c.Admin && in.All, Mine: in.Mine || c.Guest, Name: in.Query, Member: in.Member}
	rows, err := a.directory.FindChannels(ctx, c.Place, c.User, filter, in.After, in.Limit+1)
	if err != nil {
		return nil, err
	}
	out := chat.ChannelPage{Channels: make([]chat.Channel, 0, min(len(rows), in.Limit))}
	for i, row := range rows {
		if i == in.Limit {
			out.Next = rows[i-1].Name
			break
		}
		ch, err := a.describeChannel(ctx, c, row)
		if err != nil {
			return nil, err
		}
		out.Channels = append(out.Channels, ch)
	}
	if in.Purpose {
		if err := addPurposes(ctx, a.router.Cache, c.Place, out.Channels); err != nil {
			return nil, err
		}
	}
	out.Channels, out.Next, out.HasMore = paging.Trim(out.Channels, out.Next, func(ch *chat.Channel) string { return ch.Name })
	return route.Respond(out), nil
}

func (a *API) getChannel(ctx context.Context, in *getChannelIn) (*route.Body[chat.Channel], error) {
	c := route.CallerOf(ctx)
	row, err := a.router.ReadableChannel(ctx, c, in.Channel)
	if err != nil {
		return nil, err
	}
	ch, err := a.describeChannel(ctx, c, row)
	if err == nil && in.Purpose {
		ch.Purpose, err = a.router.Cache.Setting(ctx, c.Place, purposeKey(row.ID))
	}
	if err != nil {
		return nil, err
	}
	return route.Respond(ch), nil
}

func (a *API) createChannel(ctx context.Context, in *createChannelIn) (*route.Body[chat.Channel], error) {
	c := route.CallerOf(ctx)
	if c.User == "" {
		return nil, problem.New(problem.Denied, "cannot create a channel with a service token; use a user's token")
	}
	if err := permissions.For(ctx, a.router.Cache).CreateChannel(in.Body.Private); err != nil {
		return nil, err
	}
	row, err := newChannel(in.Body.Name, in.Body.Topic, in.Body.Private, c.User, a.now().UnixMicro())
	if err != nil {
		return nil, err
	}
	row, err = a.roster.Create(ctx, c.Place, row, []topology.UserID{c.User})
	if err != nil {
		return nil, err
	}
	ch, err := a.describeChannel(ctx, c, row)
	if err != nil {
		return nil, err
	}
	return route.Respond(ch), nil
}

// newChannel validates and returns the row for a new channel. The directory assigns the channel
// number.
func newChannel(name, topic string, private bool, by topology.UserID, ts int64) (directory.Channel, error) {
	if err := chat.CheckChannelName(name); err != nil {
		return directory.Channel{}, err
	}
	if err := chat.CheckTopic(topic); err != nil {
		return directory.Channel{}, err
	}
	return directory.Channel{
		ID: topology.ChannelID(ids.New(ids.Channel)), Name: name, Topic: topic, Private: private, CreatedBy: by, CreatedTS: ts,
	}, nil
}

func (a *API) describeChannel(ctx context.Context, c route.Caller, row directory.Channel) (chat.Channel, error) {
	n, err := a.directory.MemberCount(ctx, c.Place, row.ID)
	if err != nil {
		return chat.Channel{}, err
	}
	var m directory.Membership
	var member bool
	if c.User != "" {
		if m, member, err = a.directory.Member(ctx, c.Place, row.ID, c.User); err != nil {
			return chat.Channel{}, err
		}
	}
	out := row.ToWire(member, n)
	out.Closed = m.Closed
	return out, nil
}
