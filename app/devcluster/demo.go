package devcluster

import (
	"context"
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"parley/client"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// demoWorkspace describes a sample workspace that is created at startup.
type demoWorkspace struct {
	slug, name string
	channels   []string
	users      []string
}

func demos() []demoWorkspace {
	return []demoWorkspace{
		{"acme", "Acme", []string{"general", "random", "incidents"}, []string{"ann", "bob", "carol", "dave", "erin"}},
		{"globex", "Globex", []string{"general", "random", "sales"}, []string{"fay", "gus", "hana", "ivan", "june"}},
	}
}

const (
	setupTimeout   = 2 * time.Minute
	attemptTimeout = 5 * time.Second // per attempt; on a busy machine an edge can otherwise wait 30 s for its cell
	demoTTL        = 30 * 24 * time.Hour
	linkTTL        = 24 * time.Hour
	retryDelay     = 20 * time.Millisecond
)

// demo registers the regions and cells, creates the demo workspaces, and writes dev.json. Every
// step reuses objects from a previous run.
func (w *cluster) demo(ctx context.Context, ready func()) error {
	d := &demo{cluster: w}
	setupCtx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	info, err := d.setup(setupCtx)
	if err != nil {
		return err
	}
	if err := info.write(filepath.Join(w.Data, InfoFile)); err != nil {
		return err
	}
	ready()
	w.ready(info)
	<-ctx.Done()
	return nil
}

type demo struct {
	*cluster
	control controlv1connect.ControlServiceClient
	tls     *tls.Config
}

func (d *demo) setup(ctx context.Context) (Info, error) {
	d.tls = &tls.Config{RootCAs: d.ca.CAPool(), MinVersion: tls.VersionTLS12}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: d.tls, ForceAttemptHTTP2: true}}
	defer web.CloseIdleConnections()
	d.control = controlv1connect.NewControlServiceClient(web, d.plan.controlURLs()[0], connect.WithInterceptors(bearer(d.operator)))
	info := Info{
		Edges: d.plan.edgeURLs(d.Config), Control: d.plan.controlURLs(), OperatorToken: d.operator, Admin: d.plan.adminURLs(), CA: filepath.Join(d.Data, "ca", "ca.pem"),
	}
	if abs, err := filepath.Abs(info.CA); err == nil {
		info.CA = abs
	}
	info.PlainHTTP, info.SMTP = true, d.Notifications.SMTP
	if info.MailFolder = d.mailFolder(); info.MailFolder != "" {
		if abs, err := filepath.Abs(info.MailFolder); err == nil {
			info.MailFolder = abs
		}
		if err := os.MkdirAll(info.MailFolder, 0o700); err != nil {
			return info, err
		}
	}
	if err := d.registerTopology(ctx); err != nil {
		return info, err
	}
	if err := retry(ctx, func(ctx context.Context) error {
		r, err := d.control.CreateConsoleLink(ctx, connect.NewRequest(&controlv1.CreateConsoleLinkRequest{TtlSeconds: int64(linkTTL.Seconds())}))
		if err == nil {
			info.Console = info.ConsoleURL(info.Control[0], r.Msg.GetSecret())
		}
		return err
	}); err != nil {
		return info, err
	}
	var mu sync.Mutex
	g, all := errgroup.WithContext(ctx)
	info.Workspaces = make([]WorkspaceInfo, len(demos()))
	for i, ws := range demos() {
		g.Go(func() error {
			home := d.plan.regions[i%len(d.plan.regions)]
			made, err := d.ensureWorkspace(all, ws, home)
			mu.Lock()
			defer mu.Unlock()
			info.Workspaces[i] = made
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return info, err
	}
	return info, d.waitForCells(ctx)
}

func bearer(token string) connect.UnaryInterceptorFunc {
	return func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
			r.Header().Set("Authorization", "Bearer "+token)
			return next(ctx, r)
		}
	}
}

// retry calls do until it succeeds, reports that the object already exists, or fails permanently. A
// cluster that has just started may still be electing a leader.
func retry(ctx context.Context, do func(context.Context) error) error {
	for {
		try, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := do(try)
		timedOut := try.Err() != nil
		cancel()
		switch kind := operator.KindOf(err); {
		case err != nil && timedOut: // the server may have been waiting for a dependency to start
		case kind == problem.Unavailable, kind == problem.Unknown, kind == problem.Moved, kind == problem.Unauthentic:
			// Unauthentic: the edge has not seen the signing key yet.
		case kind == problem.Conflict:
			return nil
		default:
			return err
		}
		if err == nil {
			return nil
		}
		if sleep.For(ctx, retryDelay) != nil {
			return err
		}
	}
}

// registerTopology creates the regions and cells in the control plane.
func (d *demo) registerTopology(ctx context.Context) error {
	for _, r := range d.plan.regions {
		err := retry(ctx, func(ctx context.Context) error {
			_, err := d.control.CreateRegion(ctx, connect.NewRequest(&controlv1.CreateRegionRequest{
				Region: &controlv1.Region{Id: string(r.id), EtcdEndpoints: []string{r.etcdClient}},
			}))
			return err
		})
		if err != nil {
			return err
		}
		for _, c := range r.cells {
			err := retry(ctx, func(ctx context.Context) error {
				_, err := d.control.CreateCell(ctx, connect.NewRequest(&controlv1.CreateCellRequest{
					Cell: &controlv1.Cell{Id: string(c.id), Region: string(r.id)},
				}))
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// waitForCells waits until the control plane has observed all cells. Only then can they be move
// targets.
func (d *demo) waitForCells(ctx context.Context) error {
	return retry(ctx, func(ctx context.Context) error {
		r, err := d.control.ListSightings(ctx, connect.NewRequest(&controlv1.ListSightingsRequest{}))
		if err != nil {
			return err
		}
		var seen []string
		for _, s := range r.Msg.GetSightings() {
			seen = append(seen, s.GetCells()...)
		}
		for _, region := range d.plan.regions {
			for _, c := range region.cells {
				if !slices.Contains(seen, string(c.id)) {
					return problem.New(problem.Unavailable, "the control plane has not seen cell %s yet", c.id)
				}
			}
		}
		return nil
	})
}

// ensureWorkspace creates a workspace with its users and channels, unless they exist.
func (d *demo) ensureWorkspace(ctx context.Context, ws demoWorkspace, home regionPlan) (WorkspaceInfo, error) {
	out := WorkspaceInfo{Slug: ws.slug}
	err := retry(ctx, func(ctx context.Context) error {
		_, err := d.control.CreateWorkspace(ctx, connect.NewRequest(&controlv1.CreateWorkspaceRequest{
			Workspace: &controlv1.Workspace{Slug: ws.slug, Name: ws.name, HomeRegion: string(home.id)},
		}))
		if err != nil && operator.KindOf(err) != problem.Conflict { // a previous workspace with this slug may still be being deleted
			return err
		}
		r, err := d.control.GetWorkspace(ctx, connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: ws.slug}))
		if err != nil {
			return err
		}
		out.ID, out.Cell = topology.WorkspaceID(r.Msg.GetWorkspace().GetId()), topology.CellID(r.Msg.GetWorkspace().GetCell())
		if r.Msg.GetWorkspace().GetState() != "active" {
			return problem.New(problem.Unavailable, "workspace %s is not active yet", ws.slug)
		}
		return nil
	})
	if err != nil {
		return out, err
	}
	admin, err := d.token(ctx, ws.slug, "", "admin")
	if err != nil {
		return out, err
	}
	c, err := client.New(client.Config{URL: d.plan.edgeURLs(d.Config)[0].URL, Token: admin, TLS: d.tls})
	if err != nil {
		return out, err
	}
	defer c.Close()
	if err := d.createUsers(ctx, c, ws, &out); err != nil {
		return out, err
	}
	return out, d.createChannels(ctx, c, ws, &out)
}

func (d *demo) token(ctx context.Context, workspace string, user topology.UserID, role string) (token string, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		r, err := d.control.IssueToken(ctx, connect.NewRequest(&controlv1.IssueTokenRequest{
			Workspace: workspace, UserId: string(user), Role: role, TtlSeconds: int64(demoTTL.Seconds()),
		}))
		if err == nil {
			token = r.Msg.GetToken()
		}
		return err
	})
	return token, err
}

// createUsers creates the demo users. Its first request is retried until the edge has the
// workspace's route and the signing key.
func (d *demo) createUsers(ctx context.Context, c *client.Client, ws demoWorkspace, out *WorkspaceInfo) error {
	var want []chat.NewUser
	for i, name := range ws.users {
		want = append(want, chat.NewUser{Name: name, DisplayName: name, Email: name + "@example.com", Admin: i == 0})
	}
	var made []chat.User
	err := retry(ctx, func(ctx context.Context) (err error) {
		made, err = c.PutUsers(ctx, want)
		if problem.Is(err, problem.NotFound) {
			return problem.Wrap(err, problem.Unavailable, "the edge has no route for workspace %s yet", ws.slug)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, u := range made {
		token, err := d.token(ctx, ws.slug, u.ID, "member")
		if err != nil {
			return err
		}
		link, err := d.createLink(ctx, token, len(out.Users))
		if err != nil {
			return err
		}
		out.Users = append(out.Users, UserInfo{ID: u.ID, Name: u.Name, Token: token, Link: link})
	}
	return nil
}

// createLink creates a sign-in link for the nth user. Users are assigned to edges round-robin.
func (d *demo) createLink(ctx context.Context, token string, n int) (string, error) {
	edges := d.plan.edgeURLs(d.Config)
	c, err := client.New(client.Config{URL: edges[n%len(edges)].URL, Token: token, TLS: d.tls})
	if err != nil {
		return "", err
	}
	defer c.Close()
	var made chat.LinkResponse
	err = retry(ctx, func(ctx context.Context) (err error) { made, err = c.Link(ctx, demoTTL); return err })
	return c.LinkAt(made.Link), err
}

// createChannels creates the demo channels. All users join the first one, and two users join each
// of the others.
func (d *demo) createChannels(ctx context.Context, c *client.Client, ws demoWorkspace, out *WorkspaceInfo) error {
	for i, name := range ws.channels {
		members := out.Users
		if i > 0 {
			members = out.Users[i-1 : i+1]
		}
		req := chat.AdminChannelRequest{Name: name}
		for _, u := range members {
			req.Members = append(req.Members, u.ID)
		}
		err := retry(ctx, func(ctx context.Context) error {
			_, err := c.AdminCreateChannel(ctx, req)
			return err
		})
		if err != nil {
			return err
		}
		var ch chat.AdminChannel
		if err := retry(ctx, func(ctx context.Context) (err error) { ch, err = c.AdminChannel(ctx, name); return err }); err != nil {
			return err
		}
		out.Channels = append(out.Channels, ChannelInfo{ID: ch.ID, Name: name})
	}
	return nil
}
