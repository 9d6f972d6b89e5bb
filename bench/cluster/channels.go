package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// createTimeout limits the two requests for one channel.
const createTimeout = time.Minute

// CreateUsers creates users without tokens in the first workspace.
func (c *Cluster) CreateUsers(ctx context.Context, n int) ([]topology.UserID, error) {
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	admin, err := c.DemoAdmin(ctx)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	users := make([]chat.NewUser, n)
	for i := range users {
		users[i].Name = fmt.Sprintf("user-%d", i+1)
	}
	var ids []topology.UserID
	for batch := range slices.Chunk(users, chat.BulkMax) {
		created, err := admin.PutUsers(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, u := range created {
			ids = append(ids, u.ID)
		}
	}
	return ids, nil
}

// CreateChannels creates channels in the first workspace, one after another, and returns how long
// that took. Each channel gets the next consecutive range of users as members.
func (c *Cluster) CreateChannels(ctx context.Context, channels, members int, users []topology.UserID) (time.Duration, error) {
	admin, err := c.DemoAdmin(ctx)
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	start := time.Now()
	for i := range channels {
		ids := make([]topology.UserID, members)
		for n := range ids {
			ids[n] = users[(i*members+n)%len(users)]
		}
		if err := createChannel(ctx, admin, fmt.Sprintf("channel-%d", i+1), ids); err != nil {
			return 0, err
		}
	}
	return time.Since(start), nil
}

func createChannel(ctx context.Context, admin *client.Client, name string, members []topology.UserID) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	ch, err := admin.AdminCreateChannel(ctx, chat.AdminChannelRequest{Name: name})
	if err != nil {
		return err
	}
	_, err = admin.AddMembers(ctx, ch.ID, members)
	return err
}
