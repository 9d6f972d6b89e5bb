package skewed

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	lightChannels   = 5
	typicalChannels = 20
	// The typical user's channels, except for the largest, have the same size in every workspace.
	fixedMembers  = 6
	fixedMessages = 20

	conversationMessages = 4
	// importedReactionsMax fills a batch together with their message.
	importedReactionsMax = chat.ImportBatchMax - 1
	// importedSince is the Unix time of the oldest imported message: 2020-01-01.
	importedSince = 1_577_836_800
)

// importTime returns the time of a channel's nth imported message.
func importTime(n int) chat.Timestamp {
	return chat.Timestamp(time.Unix(importedSince+int64(n), 0).UnixMicro())
}

func (g *generator) addChannels(ctx context.Context) error {
	g.Channels = make([]topology.ChannelID, g.Size.Channels)
	err := forEach(ctx, g.Size.Channels, func(ctx context.Context, i int) (err error) {
		name, members, messages := g.planChannel(i)
		g.Channels[i], err = g.addChannel(ctx, i, name, members, messages)
		return err
	})
	if err != nil {
		return err
	}
	root, err := g.clients[g.Owner.ID].MessageAt(ctx, g.Largest(), importTime(1))
	g.LongThread = root.MessageID
	return err
}

// planChannel returns the content of the channel with an index.
func (g *generator) planChannel(i int) (name string, members []topology.UserID, _ []chat.ImportMessage) {
	r := g.random(i)
	if i == 0 {
		return "everyone", g.users, g.largestMessages(r)
	}
	count, messages := fixedMembers, fixedMessages
	if i >= typicalChannels {
		count = min(max(g.share(i, g.Memberships-g.Users-2*g.BusyChannels), 1), len(g.Others))
		messages = g.share(i, g.Messages/2)
	}
	from := r.IntN(len(g.Others) - count + 1)
	authors := g.Others[from : from+count]
	members = slices.Clone(authors)
	if i < g.BusyChannels {
		members = append(members, g.Busiest.ID, g.colleague(i))
	}
	if i < typicalChannels {
		members = append(members, g.Typical.ID)
	}
	if i < lightChannels {
		members = append(members, g.Light.ID)
	}
	return fmt.Sprintf("%s-%d", g.word(i), i), members, g.messages(r, authors, messages)
}

// share returns a channel's part of a total. The parts decrease with the square root of the index.
func (g *generator) share(channel, total int) int {
	until := func(i int) int {
		return int(float64(total) * math.Sqrt(float64(i-typicalChannels)/float64(g.Size.Channels-typicalChannels)))
	}
	return until(channel+1) - until(channel)
}

func (g *generator) messages(r *rand.Rand, authors []topology.UserID, count int) []chat.ImportMessage {
	messages := make([]chat.ImportMessage, count)
	for i := range messages {
		messages[i] = chat.ImportMessage{UserID: pick(r, authors), TS: importTime(i + 1), Text: pick(r, g.texts)}
	}
	return messages
}

// largestMessages returns the messages of the largest channel, which start with the longest thread.
func (g *generator) largestMessages(r *rand.Rand) []chat.ImportMessage {
	messages := g.messages(r, g.Others, g.Messages/2)
	for i := range g.Replies {
		messages[i+1].RootSeq = 1
	}
	messages[0].Reactions = []chat.ImportReaction{{Name: "tada", UserIDs: g.Others[:min(g.Reactions, importedReactionsMax)]}}
	return messages
}

// addChannel creates a public channel whose members have read all of its messages.
func (g *generator) addChannel(
	ctx context.Context, i int, name string, members []topology.UserID, messages []chat.ImportMessage,
) (topology.ChannelID, error) {
	id, err := g.importChannel(ctx, chat.AdminChannelRequest{Name: name, Origin: fmt.Sprintf("%sC%07d", team, i)}, messages)
	if err != nil {
		return "", err
	}
	if _, err := g.admin.FinishImport(ctx, id); err != nil {
		return "", err
	}
	for batch := range slices.Chunk(members, chat.BulkMax) {
		if _, err := g.admin.AddMembers(ctx, id, batch); err != nil {
			return "", err
		}
	}
	_, err = g.admin.FinishImport(ctx, id) // stores the read positions of the members
	return id, err
}

// importChannel creates a hidden channel with messages.
func (g *generator) importChannel(
	ctx context.Context, q chat.AdminChannelRequest, messages []chat.ImportMessage,
) (topology.ChannelID, error) {
	q.ImportDigest, q.CreatedTS = q.Name, new(importTime(0))
	c, err := g.admin.AdminCreateChannel(ctx, q)
	if err != nil {
		return "", err
	}
	var progress chat.ImportResponse
	for len(messages) > 0 {
		n := min(len(messages), chat.ImportBatchMax)
		if len(messages[0].Reactions) > 0 { // they count toward the batch's limit
			n = 1
		}
		if progress, err = g.admin.Import(ctx, c.ID, chat.ImportRequest{From: progress.Imported, Messages: messages[:n]}); err != nil {
			return "", err
		}
		messages = messages[n:]
	}
	return c.ID, nil
}

func (g *generator) addConversations(ctx context.Context) error {
	g.Conversations = make([]topology.ChannelID, g.Size.Conversations)
	return forEach(ctx, g.Size.Conversations, func(ctx context.Context, i int) error {
		pair := []topology.UserID{g.Busiest.ID, g.Others[i]}
		q := chat.AdminChannelRequest{Name: fmt.Sprint("conversation-", i), Private: true}
		id, err := g.importChannel(ctx, q, g.messages(g.random(i), pair, conversationMessages))
		if err != nil {
			return err
		}
		g.Conversations[i] = id
		return g.admin.FinishDMImportOpen(ctx, id, pair, pair)
	})
}
