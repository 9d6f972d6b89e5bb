// Package workday simulates a company's working day: many connected users who mostly read. It creates
// the company's data, runs `parley serve` on a copy of it, and generates the load in an open loop.
package workday

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/archive"
	"parley/bench/internal/launch"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Population is the size of a company.
type Population struct {
	Users    int
	Sockets  int // users who are online, each with one socket
	Messages int // earlier messages
	// Workspaces share the users, sockets and messages evenly; 0 = 1.
	Workspaces int
}

// The shape of a company. The number of channels follows from it.
const (
	channelsPerUser      = 10
	channelsPerHeavyUser = 200
	heavyUserOneIn       = 100
	onlinePerChannel     = 10 // on average
)

// Validate returns an error if a size is out of range.
func (p Population) Validate() error {
	switch {
	case p.Sockets < 20 || p.Sockets > 50_000:
		return problem.Field("sockets", "must be 20 to 50,000")
	case p.Users < p.Sockets || p.Users > 500_000:
		return problem.Field("users", "must be at least --sockets and at most 500,000")
	case p.Messages < 0 || p.Messages > 100_000_000:
		return problem.Field("messages", "must be 0 to 100,000,000")
	case p.Workspaces < 0 || p.perWorkspace().Sockets < 20 || p.Sockets%max(p.Workspaces, 1) != 0:
		return problem.Field("workspaces", "must divide --sockets into equal parts of at least 20")
	}
	return nil
}

// name identifies the population in the names of users, channels and directories.
func (p Population) name() string {
	name := fmt.Sprintf("workday-%d-%d-%d", p.Users, p.Sockets, p.Messages)
	if p.Workspaces > 1 {
		name += fmt.Sprint("-in-", p.Workspaces)
	}
	return name
}

// members returns the members of each channel in ascending order, as indexes of users. The first p.Sockets
// users are online. Every call returns the same result.
func (p Population) members() [][]int {
	count := func(user int) int {
		if user%heavyUserOneIn == heavyUserOneIn-1 {
			return min(channelsPerHeavyUser, p.Sockets/2)
		}
		return channelsPerUser
	}
	subscriptions := 0
	for user := range p.Sockets {
		subscriptions += count(user)
	}
	channels, random := make([][]int, subscriptions/onlinePerChannel), rand.New(rand.NewPCG(1, 1))
	for user := range p.Users {
		for left := count(user); left > 0; {
			if in := &channels[random.IntN(len(channels))]; len(*in) == 0 || (*in)[len(*in)-1] != user {
				*in = append(*in, user)
				left--
			}
		}
	}
	return channels
}

// Company describes the data in a workspace, or in several.
type Company struct {
	Users    []User    `json:"users"`    // the online ones first
	Channels []Channel `json:"channels"` // without the large quiet one
}

// User is a user of a company. Only online users have a token.
type User struct {
	ID    topology.UserID `json:"id"`
	Token string          `json:"token,omitempty"`
}

// Channel is a channel of a company.
type Channel struct {
	ID      topology.ChannelID `json:"id"`
	Members []int              `json:"members"` // indexes of users, ascending
}

// tokenLifetime is how long a company's tokens are valid.
const tokenLifetime = 30 * 24 * time.Hour

const (
	populateTimeout    = 2 * time.Hour
	channelConcurrency = 8
	importBatchSize    = 2000
)

// Populate creates a company in a workspace, or completes one that an earlier call has begun. cli must have an
// operator's access to the cluster.
func Populate(ctx context.Context, cli testcluster.CLI, edge client.Config, workspace string, p Population, say func(string)) (Company, error) {
	ctx, cancel := context.WithTimeout(ctx, populateTimeout)
	defer cancel()
	cli = cli.WithTimeout(populateTimeout)
	admin, err := adminClient(ctx, cli, edge, workspace)
	if err != nil {
		return Company{}, err
	}
	defer admin.Close()
	if err := checkUnused(ctx, admin, workspace); err != nil {
		return Company{}, err
	}
	say(fmt.Sprintf("creating %d users", p.Users))
	var seeded struct{ Users []User }
	if err := cli.JSON(ctx, &seeded, "seed", "--workspace", workspace, "--prefix", "workday",
		"--users", strconv.Itoa(p.Sockets), "--channels", "0", "--ttl", tokenLifetime.String()); err != nil {
		return Company{}, launch.Unavailable(err)
	}
	b := builder{Population: p, admin: admin.WithRetryFor(client.BulkRetryFor), texts: archive.GenerateTexts(), company: Company{Users: seeded.Users}}
	if err := b.addOfflineUsers(ctx); err != nil {
		return Company{}, err
	}
	err = b.addChannels(ctx, say)
	return b.company, err
}

// checkUnused refuses a workspace in which a team works, because the company's data stays there. It allows one other
// user, who has created the workspace.
func checkUnused(ctx context.Context, admin *client.Client, workspace string) error {
	oldest, err := admin.Users(ctx, "", chat.PageMax)
	if err != nil {
		return err
	}
	if others := slices.DeleteFunc(oldest.Users, func(u chat.User) bool { return strings.HasPrefix(u.Name, "workday-") }); len(others) > 1 {
		return problem.Field("workspace", "%s has real users, and a load test leaves its users and messages behind; "+
			"create a workspace for the test", workspace)
	}
	return nil
}

func adminClient(ctx context.Context, cli testcluster.CLI, edge client.Config, workspace string) (*client.Client, error) {
	var issued struct{ Token string }
	if err := cli.JSON(ctx, &issued, "workspace", "token", workspace, "--role", "admin", "--ttl", populateTimeout.String()); err != nil {
		return nil, launch.Unavailable(err)
	}
	edge.Token = issued.Token
	return client.New(edge)
}

type builder struct {
	Population

	admin   *client.Client
	texts   []string
	company Company
}

func (b *builder) addOfflineUsers(ctx context.Context) error {
	offline := make([]chat.NewUser, b.Users-b.Sockets)
	for i := range offline {
		offline[i].Name = fmt.Sprintf("workday-offline-%d", i+1)
	}
	for batch := range slices.Chunk(offline, chat.BulkMax) {
		created, err := b.admin.PutUsers(ctx, batch)
		if err != nil {
			return err
		}
		for _, u := range created {
			b.company.Users = append(b.company.Users, User{ID: u.ID})
		}
	}
	return nil
}

func (b *builder) everyone() []int {
	everyone := make([]int, b.Users)
	for i := range everyone {
		everyone[i] = i
	}
	return everyone
}

func (b *builder) addChannels(ctx context.Context, say func(string)) error {
	if _, err := b.addChannel(ctx, b.name()+"-all", b.everyone(), 0); err != nil {
		return err
	}
	members := b.members()
	b.company.Channels = make([]Channel, len(members))
	var done atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(channelConcurrency)
	for i, in := range members {
		g.Go(func() (err error) {
			c := &b.company.Channels[i]
			c.Members = in
			c.ID, err = b.addChannel(ctx, fmt.Sprintf("%s-%d", b.name(), i+1), in, (b.Messages+i)/len(members))
			if err == nil {
				say(fmt.Sprintf("created %d of %d channels with their messages", done.Add(1), len(members)))
			}
			return err
		})
	}
	return g.Wait()
}

// addChannel creates a channel whose members have read all of its messages.
func (b *builder) addChannel(ctx context.Context, name string, members []int, messages int) (topology.ChannelID, error) {
	began := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	c, err := b.admin.AdminCreateChannel(ctx, chat.AdminChannelRequest{Name: name, ImportDigest: name, CreatedTS: new(chat.Timestamp(began.UnixMicro()))})
	if err != nil {
		return "", err
	}
	ids := make([]topology.UserID, len(members))
	for i, user := range members {
		ids[i] = b.company.Users[user].ID
	}
	if c.Importing {
		if err := b.importMessages(ctx, c, ids, began, messages); err != nil {
			return "", err
		}
	}
	for batch := range slices.Chunk(ids, chat.BulkMax) {
		if _, err := b.admin.AddMembers(ctx, c.ID, batch); err != nil {
			return "", err
		}
	}
	_, err = b.admin.FinishImport(ctx, c.ID) // stores the read positions of the members
	return c.ID, err
}

func (b *builder) importMessages(ctx context.Context, c chat.AdminChannel, authors []topology.UserID, began time.Time, messages int) error {
	for from := int(c.Imported); from < messages && len(authors) > 0; from += importBatchSize { //nolint:gosec // at most messages
		batch := make([]chat.ImportMessage, min(importBatchSize, messages-from))
		for i := range batch {
			at := began.Add(time.Duration(from+i+1) * time.Second)
			batch[i] = chat.ImportMessage{UserID: pick(authors), TS: chat.Timestamp(at.UnixMicro()), Text: pick(b.texts)}
		}
		if _, err := b.admin.Import(ctx, c.ID, chat.ImportRequest{From: uint64(from), Messages: batch}); err != nil { //nolint:gosec // not negative
			return err
		}
	}
	_, err := b.admin.FinishImport(ctx, c.ID)
	return err
}

// pick returns a random element.
func pick[T any](from []T) T { return from[rand.IntN(len(from))] }
