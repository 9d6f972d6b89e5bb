package skewed

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/png"
	"strings"

	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// ownItems is the number of mentions, and of threads, of the typical and the light user.
const ownItems = 12

// addActivity posts what an import cannot create: unread mentions and followed threads.
func (g *generator) addActivity(ctx context.Context) error {
	for _, a := range []struct {
		user                        topology.UserID
		channels, mentions, threads int
	}{
		{g.Busiest.ID, g.BusyChannels, g.Mentions, g.Threads},
		{g.Typical.ID, typicalChannels, ownItems, ownItems},
		{g.Light.ID, lightChannels, ownItems, ownItems},
	} {
		// Threads come first, because a post marks its channel as read for its author.
		err := forEach(ctx, a.threads, func(ctx context.Context, i int) error { return g.addThread(ctx, a.user, i%a.channels, i) })
		if err != nil {
			return err
		}
		err = forEach(ctx, a.mentions, func(ctx context.Context, i int) error { return g.mention(ctx, a.user, i%a.channels, i) })
		if err != nil {
			return err
		}
	}
	return nil
}

// addThread lets a user post a message, and react to a colleague's reply.
func (g *generator) addThread(ctx context.Context, u topology.UserID, channel, item int) error {
	id := g.Channels[channel]
	root, err := g.clients[u].Post(ctx, id, chat.PostRequest{Text: g.text(item)})
	if err != nil {
		return err
	}
	reply, err := g.clients[g.colleague(channel)].Post(ctx, id, chat.PostRequest{Text: g.text(item + 1), ThreadRoot: &root.MessageID})
	if err != nil {
		return err
	}
	_, err = g.clients[u].SetReaction(ctx, id, reply.MessageID, "eyes", true)
	return err
}

func (g *generator) mention(ctx context.Context, u topology.UserID, channel, item int) error {
	text := fmt.Sprintf("<@%s> %s", u, g.text(item))
	_, err := g.clients[g.colleague(channel)].Post(ctx, g.Channels[channel], chat.PostRequest{Text: text})
	return err
}

func (g *generator) addFiles(ctx context.Context) error {
	g.Files = make([]topology.FileID, g.Size.Files)
	return forEach(ctx, g.Size.Files, func(ctx context.Context, i int) error {
		c, content := g.clients[g.colleague(i)], strings.NewReader(g.text(i))
		file, err := c.Upload(ctx, fmt.Sprintf("notes-%d.txt", i), content, content.Size(), client.Transfer{})
		if err != nil {
			return err
		}
		g.Files[i] = file.ID
		_, err = c.Post(ctx, g.Largest(), chat.PostRequest{FileIDs: []topology.FileID{file.ID}})
		return err
	})
}

func (g *generator) addEmoji(ctx context.Context) error {
	var picture bytes.Buffer
	if err := png.Encode(&picture, image.NewGray(image.Rect(0, 0, 16, 16))); err != nil {
		return err
	}
	return forEach(ctx, g.Emoji, func(ctx context.Context, i int) error {
		c := g.clients[g.colleague(i)]
		file, err := c.Upload(ctx, "emoji.png", bytes.NewReader(picture.Bytes()), int64(picture.Len()), client.Transfer{})
		if err != nil {
			return err
		}
		_, err = c.AddEmoji(ctx, fmt.Sprint("custom-", i), chat.EmojiRequest{FileID: file.ID})
		return err
	})
}

// addReactions lets the colleagues add those reactions to the longest thread's root that did not fit into its import.
func (g *generator) addReactions(ctx context.Context) error {
	count := min(g.Reactions-importedReactionsMax, colleagues*(chat.ReactionNamesMax-1))
	return forEach(ctx, count, func(ctx context.Context, i int) error {
		_, err := g.clients[g.colleague(i)].SetReaction(ctx, g.Largest(), g.LongThread, fmt.Sprint("custom-", i/colleagues), true)
		return err
	})
}
