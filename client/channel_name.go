package client

import (
	"context"
	"net/url"
	"strings"
	"unicode/utf8"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// ChannelByName returns the channel with exactly this name if the user can see it, and NotFound
// otherwise.
func (c *Client) ChannelByName(ctx context.Context, name string) (chat.Channel, error) {
	query := url.Values{"q": {name}, "limit": {"200"}}
	// The test is wider than chat.CheckChannelName, because earlier releases accepted more names.
	possible := name != "" && utf8.ValidString(name) && utf8.RuneCountInString(name) <= chat.NameRunesMax && !strings.ContainsRune(name, 0)
	for more := possible; more; {
		var page chat.ChannelPage
		if err := c.get(ctx, "/api/v1/channels", query, &page); err != nil {
			return chat.Channel{}, err
		}
		for _, ch := range page.Channels {
			if ch.Name == name {
				return ch, nil
			}
		}
		query.Set("after", page.Next)
		more = page.Next != ""
	}
	return chat.Channel{}, problem.New(problem.NotFound, "no channel is named %.80q", name)
}
