package slackapi

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"parley/internal/mrkdwn"
	"parley/internal/wire/chat"
)

// pageMax is the largest page of users, channels or members, in Slack and in the chat API.
const pageMax = 1000

func usersInfo(ctx context.Context, r *request) (object, error) {
	if r.args["user"] == "" && r.args["users"] != "" {
		return usersInfoBatch(ctx, r)
	}
	u, err := r.user(ctx, r.args["user"])
	if err != nil {
		return nil, err
	}
	return object{"user": slackUser(u, teamID(r.Workspace.ID))}, nil
}

// usersInfoBatch serves the users argument, which Slack does not document but slack-go sends.
func usersInfoBatch(ctx context.Context, r *request) (object, error) {
	wanted := r.args.userIDs("users")
	if len(wanted) > chat.UserIDsMax {
		return nil, fail("too_many_users", "pass at most %d users", chat.UserIDsMax)
	}
	found, err := r.client.UsersByID(ctx, wanted...)
	return object{"users": r.slackUsers(found)}, err
}

func (b *bot) slackUsers(users []chat.User) []object {
	out := make([]object, len(users))
	for i, u := range users {
		out[i] = slackUser(u, teamID(b.Workspace.ID))
	}
	return out
}

func usersList(ctx context.Context, r *request) (object, error) {
	limit, err := r.args.limit(pageMax, pageMax)
	if err != nil {
		return nil, err
	}
	_, after, err := r.args.cursor("user")
	if err != nil {
		return nil, err
	}
	page, err := r.client.Users(ctx, after, limit)
	if err != nil {
		return nil, err
	}
	return withCursor(object{"members": r.slackUsers(page.Users), "cache_ts": time.Now().Unix()}, "user", page.Next), nil
}

func botsInfo(ctx context.Context, r *request) (object, error) {
	id := r.args["bot"]
	if id == "" {
		return object{}, nil // as in Slack
	}
	u, err := r.user(ctx, "U"+strings.TrimPrefix(id, "B"))
	if _, missing := errors.AsType[*apiError](err); missing || err == nil && !u.Bot {
		return nil, fail("bot_not_found", "no bot has the ID %.80q", id)
	}
	if err != nil {
		return nil, err
	}
	return object{"bot": slackBot(u, teamID(r.Workspace.ID))}, nil
}

func slackBot(u chat.User, team string) object {
	return object{
		"id": botID(u.ID), "app_id": appID(u.ID), "user_id": u.ID, "team_id": team,
		"name": cmp.Or(u.DisplayName, u.Name), "deleted": u.Inactive, "icons": object{},
	}
}

func slackUser(u chat.User, team string) object {
	realName := cmp.Or(u.DisplayName, u.Name)
	profile := object{
		"real_name": realName, "real_name_normalized": realName, "display_name": u.Name, "display_name_normalized": u.Name,
		"title": u.Title, "phone": u.Phone, "pronouns": u.Pronouns, "team": team, "status_text": mrkdwn.Escape(u.StatusText), "status_emoji": "", "status_expiration": 0,
	}
	if u.StatusEmoji != "" {
		profile["status_emoji"] = ":" + u.StatusEmoji + ":"
	}
	if u.StatusExpiresTS != nil {
		profile["status_expiration"] = u.StatusExpiresTS.Time().Unix()
	}
	if u.Bot {
		profile["bot_id"], profile["api_app_id"] = botID(u.ID), appID(u.ID)
	}
	return object{
		"id": u.ID, "team_id": team, "name": u.Name, "real_name": realName, "deleted": u.Inactive, "profile": profile,
		"tz": cmp.Or(u.TimeZone, "UTC"), "is_admin": u.Admin, "is_owner": u.Owner, "is_primary_owner": false,
		"is_restricted": u.Guest, "is_ultra_restricted": false, "is_bot": u.Bot, "is_app_user": false,
	}
}
