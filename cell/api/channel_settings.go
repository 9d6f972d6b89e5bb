package api

import (
	"cmp"
	"context"
	"slices"

	"parley/cell/chat/permissions"
	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type updateChannelIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Body    chat.UpdateChannelRequest
}

func (a *API) updateChannel(ctx context.Context, in *updateChannelIn) (*route.Body[chat.Channel], error) {
	c := route.CallerOf(ctx)
	if err := a.checkCanManage(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	may := permissions.For(ctx, a.router.Cache)
	row, err := a.roster.Update(ctx, topology.ChannelRef{Place: c.Place, Channel: in.Channel}, c.User, func(old directory.Channel) (directory.Channel, error) {
		row, err := applySettings(old, in.Body)
		if err == nil && in.Body.Purpose != nil {
			err = checkPurpose(c, old, *in.Body.Purpose)
		}
		if err != nil {
			return row, err
		}
		return row, cmp.Or(may.UpdateChannel(old, row, in.Body.Purpose != nil), checkMayUpdate(c, old, row))
	})
	if err != nil {
		return nil, err
	}
	out, err := a.describeChannel(ctx, c, row)
	if err == nil && in.Body.Purpose != nil {
		out.Purpose = *in.Body.Purpose
		if err = a.router.Cache.PutSetting(ctx, c.Place, purposeKey(row.ID), out.Purpose); err == nil {
			a.router.SendToChannel(row.ID, chat.PurposeChangedEvent{Type: chat.TypePurposeChanged, ChannelID: row.ID, Purpose: out.Purpose})
		}
	}
	if err != nil {
		return nil, err
	}
	return route.Respond(out), nil
}

// applySettings returns row with the settings that r contains.
func applySettings(row directory.Channel, r chat.UpdateChannelRequest) (directory.Channel, error) {
	if r.Name != nil && *r.Name != row.Name { // a name that an earlier release accepted can stay
		if err := chat.CheckChannelName(*r.Name); err != nil {
			return row, err
		}
		row.Name = *r.Name
	}
	setIfGiven(&row.Topic, r.Topic)
	setIfGiven(&row.Archived, r.Archived)
	setIfGiven(&row.Default, r.Default)
	setIfGiven(&row.Announcement, r.Announcement)
	if r.Posters != nil {
		if len(*r.Posters) > chat.PostersMax {
			return row, problem.Field("posters", "must contain at most %d users", chat.PostersMax)
		}
		row.Posters = directory.NewUserList(*r.Posters)
		if !slices.Equal(row.Posters.IDs(), slices.Compact(slices.Sorted(slices.Values(*r.Posters)))) { // an ID is empty or contains a space
			return row, problem.Field("posters", "contains a user who is not in this workspace")
		}
	}
	return row, chat.CheckTopic(row.Topic)
}

func setIfGiven[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// checkMayUpdate authorizes a change of settings by an admin or a member of the channel.
func checkMayUpdate(c route.Caller, old, row directory.Channel) error {
	const managers = "only an admin or the channel's creator can "
	switch {
	case c.Admin:
	case row.Default != old.Default:
		return problem.New(problem.Denied, "only an admin can change the default channels")
	case c.User == old.CreatedBy:
	case row.Name != old.Name:
		return problem.New(problem.Denied, managers+"rename it")
	case row.Announcement != old.Announcement || row.Posters != old.Posters:
		return problem.New(problem.Denied, managers+"change who may post")
	case old.Announcement && row.Archived != old.Archived:
		return problem.New(problem.Denied, managers+"archive or unarchive an announcement channel")
	case old.Announcement && row.Topic != old.Topic && !old.Posters.Has(c.User):
		return problem.New(problem.Denied, "only users who may post in an announcement channel can change its topic")
	}
	return nil
}
