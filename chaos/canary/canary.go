// Package canary creates and removes the temporary workspaces of drills and probes, and runs their
// simulated users. It touches no other workspace.
package canary

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"parley/chaos/swarm"
	"parley/client"
	"parley/internal/backoff"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Cluster is the way to a cluster's control plane and edges.
type Cluster struct {
	API controlv1connect.ControlServiceClient
	// Edges, if set, replaces the URLs that the edges have registered.
	Edges []string
	TLS   *tls.Config // for the edges
	// Dial, if set, connects to the edges.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// ClientConfig returns the configuration of a client of an edge. It allows an http URL, which comes from an edge that
// has set plain_http, or from a flag that the command has checked.
func (c Cluster) ClientConfig(edge, token string) client.Config {
	return client.Config{URL: edge, Token: token, TLS: c.TLS, Dial: c.Dial, PlainHTTP: true}
}

const (
	// DrillSlug is the slug of a drill's first canary, and begins those of its others.
	DrillSlug = "chaos-canary"
	// ProbeName begins the names of the availability probe's canaries.
	ProbeName = "Availability probe "
)

// IsReal reports whether a workspace is not a canary.
func IsReal(w *controlv1.Workspace) bool {
	return !strings.HasPrefix(w.GetSlug(), DrillSlug) && !strings.HasPrefix(w.GetName(), ProbeName)
}

// Identity names a canary. The slug and the name must both match before a workspace is used or deleted.
type Identity struct {
	Slug string `json:"slug"`
	Name string `json:"name"`
}

// Spec describes a canary workspace.
type Spec struct {
	Identity

	Cell, Region string
	Standby      string // a standby policy
	// Each channel gets the next Members of the users, wrapping around.
	Users, Channels, Members int
	Role                     string   // of the users in the history
	Edges                    []string // each user prefers the next one
	TokenTTL                 time.Duration
}

// Workspace is a canary with its users.
type Workspace struct {
	Identity

	ID     string
	People []swarm.Person

	seedToken string
}

// ErrTaken means that another workspace has the canary's slug.
var ErrTaken = errors.New("another workspace has this slug")

// Create creates a canary with its users and channels. It retries transient errors until ctx is done. It fails
// early if no edge responds. The caller must call Remove even if Create fails.
func Create(ctx context.Context, c Cluster, s Spec) (*Workspace, error) {
	w := &Workspace{Identity: s.Identity}
	edges, err := c.respondingFirst(ctx, s.Edges)
	if err != nil {
		return nil, fmt.Errorf("create canary workspace %s in cell %s: %w", s.Slug, s.Cell, err)
	}
	seed := func(ctx context.Context, c Cluster, s Spec) error { return w.seed(ctx, c, s, edges) }
	for _, step := range []func(context.Context, Cluster, Spec) error{w.place, w.unpin, seed, w.issueUserTokens} {
		if err := Retry(ctx, transient, func() error { return step(ctx, c, s) }); err != nil {
			return nil, fmt.Errorf("create canary workspace %s in cell %s: %w", s.Slug, s.Cell, err)
		}
	}
	return w, nil
}

func transient(err error) bool {
	return slices.Contains([]problem.Kind{problem.Unavailable, problem.Unknown, problem.Exhausted}, operator.KindOf(err))
}

// place creates the workspace in its cell, and succeeds once the cell serves it.
func (w *Workspace) place(ctx context.Context, c Cluster, s Spec) error {
	found, err := Get(ctx, c.API, s.Slug)
	if operator.KindOf(err) == problem.NotFound {
		// A canceled request could be applied after Remove has found nothing.
		_, createErr := c.API.CreateWorkspace(context.WithoutCancel(ctx), &controlv1.CreateWorkspaceRequest{
			Workspace: &controlv1.Workspace{Slug: s.Slug, Name: s.Name, HomeRegion: s.Region, Pin: s.Cell},
		})
		if found, err = Get(ctx, c.API, s.Slug); err != nil && createErr != nil {
			return createErr
		}
	}
	switch {
	case err != nil:
		return err
	case found.GetName() != s.Name:
		return ErrTaken
	case found.GetState() != "active":
		return problem.New(problem.Unavailable, "the cell has not opened the workspace")
	}
	w.ID = found.GetId()
	return nil
}

// unpin lets the canary move, so that it never blocks a drain. It also requests the standby.
func (w *Workspace) unpin(ctx context.Context, c Cluster, s Spec) error {
	req := &controlv1.UpdateWorkspaceRequest{Workspace: w.ID, Pin: new("")}
	if s.Standby != "" && s.Standby != "none" {
		req.StandbyPolicy, req.AllowQuorumLoss = &s.Standby, new(true)
	}
	_, err := c.API.UpdateWorkspace(ctx, req)
	return err
}

// seed creates the users and channels through the first of the edges that works. It is idempotent, and issues only one token.
func (w *Workspace) seed(ctx context.Context, c Cluster, s Spec, edges []string) (err error) {
	if w.seedToken == "" {
		if w.seedToken, err = w.Token(ctx, c, "", time.Hour); err != nil {
			return err
		}
	}
	for _, edge := range edges {
		if w.People, err = seedThrough(ctx, c.ClientConfig(edge, w.seedToken), s); err == nil || !transient(err) {
			break
		}
	}
	return err
}

// issueUserTokens issues a token for each user that has none.
func (w *Workspace) issueUserTokens(ctx context.Context, c Cluster, s Spec) (err error) {
	for i := 0; i < len(w.People) && err == nil; i++ {
		if p := &w.People[i]; p.Token == "" {
			p.Workspace = topology.WorkspaceID(w.ID)
			p.Token, err = w.Token(ctx, c, p.User, s.TokenTTL)
		}
	}
	return err
}

// Token issues a token for a user, or for an admin service if user is empty.
func (w *Workspace) Token(ctx context.Context, c Cluster, user topology.UserID, ttl time.Duration) (string, error) {
	req := &controlv1.IssueTokenRequest{Workspace: w.ID, Purpose: "canary", UserId: string(user), TtlSeconds: int64(ttl.Seconds())}
	if user == "" {
		req.Role = "admin"
	}
	res, err := c.API.IssueToken(ctx, req)
	if err != nil {
		return "", err
	}
	return res.GetToken(), nil
}

func seedThrough(ctx context.Context, edge client.Config, s Spec) ([]swarm.Person, error) {
	admin, err := client.New(edge)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	wanted := make([]chat.NewUser, s.Users)
	for i := range wanted {
		wanted[i].Name = fmt.Sprint("user-", i+1)
	}
	users, err := admin.PutUsers(ctx, wanted)
	if err != nil {
		return nil, err
	}
	people := make([]swarm.Person, len(users))
	for i, u := range users {
		first := i % len(s.Edges)
		people[i] = swarm.Person{Name: u.Name + "@" + s.Slug, Role: s.Role, User: u.ID, Edges: slices.Concat(s.Edges[first:], s.Edges[:first])}
	}
	for i := range s.Channels {
		name := ChannelName(i)
		ch, err := admin.AdminCreateChannel(ctx, chat.AdminChannelRequest{Name: name})
		if problem.Is(err, problem.Conflict) {
			ch, err = admin.AdminChannel(ctx, name)
		}
		if err != nil {
			return nil, err
		}
		var members []topology.UserID
		for n := range s.Members {
			p := &people[(i*s.Members+n)%len(people)]
			members, p.Channels = append(members, p.User), append(p.Channels, ch.ID)
		}
		if _, err := admin.AddMembers(ctx, ch.ID, members); err != nil {
			return nil, err
		}
	}
	return people, nil
}

// ChannelName returns the name of a canary's channel. The index starts at 0.
func ChannelName(index int) string { return fmt.Sprint("channel-", index+1) }

// Remove deletes a canary, if it exists, and waits until its cell has confirmed that or ctx is done.
func Remove(ctx context.Context, api controlv1connect.ControlServiceClient, id Identity) error {
	return Retry(ctx, Recoverable, func() error {
		w, err := Get(ctx, api, id.Slug)
		switch {
		case operator.KindOf(err) == problem.NotFound, err == nil && w.GetName() != id.Name:
			return nil
		case err == nil && w.GetState() != "deleting":
			_, err = api.DeleteWorkspace(ctx, &controlv1.DeleteWorkspaceRequest{Workspace: w.GetId()})
		}
		if err != nil {
			return err
		}
		return problem.New(problem.Unavailable, "cell %s has not confirmed the deletion, and completes it when it is available", w.GetCell())
	})
}

// readTimeout is short, so that a read moves on from a control node that hangs.
const readTimeout = 2 * time.Second

// Get returns the control plane's record of a workspace.
func Get(ctx context.Context, api controlv1connect.ControlServiceClient, workspace string) (*controlv1.Workspace, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	res, err := api.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: workspace})
	if err != nil {
		return nil, err
	}
	return res.GetWorkspace(), nil
}

// Recoverable reports whether a change in the cluster's state could end an error.
func Recoverable(err error) bool {
	return !slices.Contains([]problem.Kind{problem.Invalid, problem.Unauthentic, problem.Denied, problem.Unsupported}, operator.KindOf(err))
}

// Delays between the attempts of Retry.
const (
	firstRetryDelay = 50 * time.Millisecond
	maxRetryDelay   = time.Second
)

// Retry calls try until it succeeds, its error is not retryable, or ctx is done. It returns the last error
// that ctx did not cause, if there is one.
func Retry(ctx context.Context, retryable func(error) bool, try func() error) error {
	var last error
	retry := backoff.New(firstRetryDelay, maxRetryDelay)
	for {
		err := try()
		if err == nil || ctx.Err() == nil && !retryable(err) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if retry.Sleep(ctx) != nil {
			return last
		}
	}
}
