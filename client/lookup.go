package client

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const userEmailsPath = adminPath + "/user_emails"

// UserEmails returns the main email addresses of users. It requires an admin, or a bot with the scope
// users:read.email.
func (c *Client) UserEmails(ctx context.Context, us ...topology.UserID) (map[topology.UserID]string, error) {
	all := map[topology.UserID]string{}
	for part := range slices.Chunk(us, chat.UserIDsMax) {
		var out chat.UserEmails
		if err := c.get(ctx, userEmailsPath, idsQuery(part), &out); err != nil {
			return nil, err
		}
		maps.Copy(all, out.Emails)
	}
	return all, nil
}

// UsersByEmail returns the IDs of the users who have an email address, sorted. Deactivated users can share
// one with an active user. It requires the same rights as UserEmails.
func (c *Client) UsersByEmail(ctx context.Context, email string) ([]topology.UserID, error) {
	var out chat.UserEmails
	err := c.get(ctx, userEmailsPath, url.Values{"email": {email}}, &out)
	return slices.Sorted(maps.Keys(out.Emails)), err
}

// ChannelQuery selects the channels that FindChannels returns.
type ChannelQuery struct {
	Member  topology.UserID // if set, only the channels that this user is a member of
	Purpose bool            // set Channel.Purpose
}

// FindChannels is like Channels, with options.
func (c *Client) FindChannels(ctx context.Context, q ChannelQuery, after string, limit int) (out chat.ChannelPage, err error) {
	query := cursorQuery(after, limit)
	query.Set("purpose", strconv.FormatBool(q.Purpose))
	if q.Member != "" {
		query.Set("member", string(q.Member))
	}
	err = c.get(ctx, "/api/v1/channels", query, &out)
	return out, err
}

// ChannelWithPurpose is like Channel, but also sets Channel.Purpose.
func (c *Client) ChannelWithPurpose(ctx context.Context, ch topology.ChannelID) (out chat.Channel, err error) {
	err = c.get(ctx, channelPath(ch, ""), url.Values{"purpose": {"true"}}, &out)
	return out, err
}

// MembersAmong returns those of the given users who are members of a channel.
func (c *Client) MembersAmong(ctx context.Context, ch topology.ChannelID, us ...topology.UserID) (members []topology.UserID, _ error) {
	for part := range slices.Chunk(us, chat.UserIDsMax) {
		var out chat.MemberPage
		if err := c.get(ctx, channelPath(ch, "/members"), idsQuery(part), &out); err != nil {
			return nil, err
		}
		members = append(members, out.UserIDs...)
	}
	return members, nil
}

func idsQuery(us []topology.UserID) url.Values {
	list := make([]string, len(us))
	for i, u := range us {
		list[i] = string(u)
	}
	return url.Values{"ids": {strings.Join(list, ",")}}
}
