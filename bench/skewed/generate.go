package skewed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"parley/bench/archive"
	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Config describes a workspace to generate, and how to reach it.
type Config struct {
	Size

	// Seed determines the names, members and texts. The server chooses the IDs.
	Seed uint64
	// Edge is the configuration of a client with a service token for an empty workspace.
	Edge client.Config
	// IssueToken returns a token for a user of that workspace.
	IssueToken func(ctx context.Context, u topology.UserID, admin bool) (string, error)
	Say        func(progress string)
}

const (
	colleagues = 24
	// concurrency is the number of concurrent requests, which share disk syncs.
	concurrency = 16
	// team is the Slack workspace from which users and channels appear to be imported.
	team = "slack:T1/"
)

type generator struct {
	Config
	Workspace

	admin   *client.Client
	clients map[topology.UserID]*client.Client
	texts   []string
	users   []topology.UserID
}

// Generate fills an empty workspace. The cell may still be indexing it when Generate returns.
func Generate(ctx context.Context, cfg Config) (*Workspace, error) {
	admin, err := client.New(cfg.Edge)
	if err != nil {
		return nil, err
	}
	g := &generator{
		Config: cfg, admin: admin.WithRetryFor(client.BulkRetryFor), clients: map[topology.UserID]*client.Client{},
		texts: archive.GenerateTexts(),
	}
	defer g.close()
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"users", g.addUsers},
		{"channels", g.addChannels},
		{"direct conversations", g.addConversations},
		{"group and bot", g.addGroupAndBot},
		{"emoji", g.addEmoji},
		{"reactions", g.addReactions},
		{"files", g.addFiles},
		{"mentions and threads", g.addActivity},
	} {
		cfg.Say("creating the " + step.name)
		if err := step.run(ctx); err != nil {
			return nil, fmt.Errorf("cannot create the %s: %w", step.name, err)
		}
	}
	return &g.Workspace, nil
}

func (g *generator) close() {
	g.admin.Close()
	for _, c := range g.clients {
		c.Close()
	}
}

// forEach calls do concurrently for 0 to n-1.
func forEach(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for i := 0; i < n && groupCtx.Err() == nil; i++ {
		group.Go(func() error { return do(groupCtx, i) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// random returns the source for one item, so that the order of concurrent requests does not affect the content.
func (g *generator) random(item int) *rand.Rand {
	return rand.New(rand.NewPCG(g.Seed, uint64(item))) //nolint:gosec // an index is not negative
}

func (g *generator) text(item int) string { return pick(g.random(item), g.texts) }

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func (g *generator) addUsers(ctx context.Context) error {
	g.Owner.Name, g.Busiest.Name, g.Typical.Name, g.Light.Name = "owner", "busiest", "typical", "light"
	named := []*User{&g.Owner, &g.Busiest, &g.Typical, &g.Light}
	g.Colleagues = make([]User, colleagues)
	for i := range g.Colleagues {
		g.Colleagues[i].Name = fmt.Sprint("colleague-", i+1)
		named = append(named, &g.Colleagues[i])
	}
	users := make([]chat.NewUser, g.Users)
	for i := range users {
		first, last := g.word(2*i), g.word(2*i+1)
		name := fmt.Sprintf("%s.%s-%d", first, last, i)
		if i < len(named) {
			name = named[i].Name
		}
		users[i] = chat.NewUser{
			Name: name, DisplayName: first + " " + last, Owner: i == 0,
			Origin: fmt.Sprintf("%sU%07d", team, i), Email: name + "@example.com", EmailConfirmed: true,
		}
	}
	for batch := range slices.Chunk(users, chat.BulkMax) {
		created, err := g.admin.PutUsers(ctx, batch)
		if err != nil {
			return err
		}
		for _, u := range created {
			g.users = append(g.users, u.ID)
		}
	}
	g.Others = g.users[len(named):]
	for i, u := range named {
		u.ID = g.users[i]
		if err := g.signIn(ctx, u); err != nil {
			return err
		}
	}
	return nil
}

func (g *generator) word(item int) string {
	word, _, _ := strings.Cut(g.text(item), " ")
	return word
}

func (g *generator) signIn(ctx context.Context, u *User) (err error) {
	if u.Token, err = g.IssueToken(ctx, u.ID, u == &g.Owner); err != nil {
		return err
	}
	cfg := g.Edge
	cfg.Token = u.Token
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	g.clients[u.ID] = c.WithRetryFor(client.BulkRetryFor)
	return nil
}

// colleague returns the colleague who is a member of the channel with an index, if the busiest user is.
func (g *generator) colleague(channel int) topology.UserID {
	return g.Colleagues[channel%colleagues].ID
}

func (g *generator) addGroupAndBot(ctx context.Context) error {
	group, err := g.admin.CreateUserGroup(ctx, chat.UserGroupRequest{Handle: new("staff")})
	if err != nil {
		return err
	}
	g.Group = group.ID
	for batch := range slices.Chunk(g.users[:g.GroupMembers], chat.UserGroupChangesMax) {
		if _, err := g.admin.UpdateUserGroup(ctx, group.ID, chat.UserGroupRequest{AddUserIDs: batch}); err != nil {
			return err
		}
	}
	bot, err := g.clients[g.Owner.ID].CreateBot(ctx, chat.CreateBotRequest{Name: "robot"})
	g.Bot = bot.ID
	return err
}
