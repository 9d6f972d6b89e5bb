package drill

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"time"

	"parley/chaos/history"
	"parley/chaos/report"
	"parley/chaos/swarm"
	"parley/client"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// connectAPI creates the client for polls and bulk operations, for which the CLI starts too slowly.
func (w *cluster) connectAPI() error {
	ca, err := os.ReadFile(w.CAFile())
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	w.api, err = operator.New(operator.Config{URLs: w.URLs(testcluster.Control), Token: w.Token, TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}})
	return err
}

const (
	pollInterval = 100 * time.Millisecond
	pollTimeout  = 90 * time.Second
)

// eventually calls try until it succeeds. After pollTimeout it returns the last error.
func eventually(ctx context.Context, what string, try func() error) error {
	return poll(ctx, what, pollInterval, pollTimeout, try)
}

// poll is like eventually, with another interval and timeout.
func poll(ctx context.Context, what string, interval, timeout time.Duration, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(began) > timeout || sleep.For(ctx, interval) != nil {
			return fmt.Errorf("%s: gave up after %s: %w", what, report.Duration(time.Since(began)), err)
		}
	}
}

// workspace returns the control plane's record of a workspace.
func (w *cluster) workspace(ctx context.Context, slug string) (*controlv1.Workspace, error) {
	res, err := w.api.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: slug})
	if err != nil {
		return nil, err
	}
	return res.GetWorkspace(), nil
}

// waitForWorkspace waits until a workspace's record satisfies ok, and returns it.
func (w *cluster) waitForWorkspace(ctx context.Context, slug, what string, ok func(*controlv1.Workspace) bool) (ws *controlv1.Workspace, _ error) {
	err := eventually(ctx, "wait for "+what+" of "+slug, func() (err error) {
		if ws, err = w.workspace(ctx, slug); err == nil && !ok(ws) {
			err = fmt.Errorf("it is in cell %s at epoch %d (promoting: %t), with standby {%v} %s", ws.GetCell(), ws.GetEpoch(), ws.GetPromoting(), ws.GetStandby(), ws.GetUnplacedReason())
		}
		return err
	})
	return ws, err
}

// waitForStandby waits until a workspace has a ready standby, and returns its record.
func (w *cluster) waitForStandby(ctx context.Context, slug string) (*controlv1.Workspace, error) {
	return w.waitForWorkspace(ctx, slug, "a ready standby", func(ws *controlv1.Workspace) bool { return ws.GetStandby().GetStatus() == "ready" })
}

// requestStandby asks for a standby in a cell. It retries until the control plane knows the cell's load.
func (w *cluster) requestStandby(ctx context.Context, slug string, in topology.CellID) error {
	policy := string(in)
	return eventually(ctx, "add a standby to "+slug, func() error {
		_, err := w.api.UpdateWorkspace(ctx, &controlv1.UpdateWorkspaceRequest{Workspace: slug, StandbyPolicy: &policy})
		return err
	})
}

// protect gives a workspace a standby and waits until it is ready.
func (w *cluster) protect(ctx context.Context, slug string, in topology.CellID) error {
	if err := w.requestStandby(ctx, slug, in); err != nil {
		return err
	}
	_, err := w.waitForStandby(ctx, slug)
	return err
}

// issueToken returns a token for a user, or a service token if user is empty.
func (w *cluster) issueToken(ctx context.Context, slug string, user topology.UserID) (string, error) {
	req := &controlv1.IssueTokenRequest{Workspace: slug, UserId: string(user), Purpose: "drill"}
	if user == "" {
		req.Role = "admin"
	}
	res, err := w.api.IssueToken(ctx, req)
	if err != nil {
		return "", err
	}
	return res.GetToken(), nil
}

// createTinyWorkspace creates a workspace with one channel and two users, who prefer different edges.
func (w *cluster) createTinyWorkspace(ctx context.Context, slug string, in topology.RegionID) (people []swarm.Person, _ error) {
	created, err := w.api.CreateWorkspace(ctx, &controlv1.CreateWorkspaceRequest{
		Workspace: &controlv1.Workspace{Slug: slug, Name: slug, HomeRegion: string(in)},
	})
	if err != nil {
		return nil, fmt.Errorf("create workspace %s: %w", slug, err)
	}
	var users []chat.User
	var channel topology.ChannelID
	if err := eventually(ctx, "seed "+slug, func() (err error) {
		users, channel, err = w.seedTiny(ctx, slug)
		return err
	}); err != nil {
		return nil, err
	}
	for i, u := range users {
		token, err := w.issueToken(ctx, slug, u.ID)
		if err != nil {
			return nil, err
		}
		people = append(people, swarm.Person{
			Name: u.Name + "@" + slug, Role: history.RoleSwarm, Workspace: topology.WorkspaceID(created.GetWorkspace().GetId()),
			User: u.ID, Token: token, Edges: w.edgesForUser(i), Channels: []topology.ChannelID{channel},
		})
	}
	return people, nil
}

// seedTiny creates two users and a channel with both. It is idempotent.
func (w *cluster) seedTiny(ctx context.Context, slug string) ([]chat.User, topology.ChannelID, error) {
	token, err := w.issueToken(ctx, slug, "")
	if err != nil {
		return nil, "", err
	}
	c, err := client.New(client.Config{URL: w.publicURL(targetEdge), Token: token})
	if err != nil {
		return nil, "", err
	}
	defer c.Close()
	users, err := c.PutUsers(ctx, []chat.NewUser{{Name: "ann"}, {Name: "bob"}})
	if err != nil {
		return nil, "", err
	}
	ch, err := c.AdminCreateChannel(ctx, chat.AdminChannelRequest{Name: "team"})
	if err != nil {
		if ch, err = c.AdminChannel(ctx, "team"); err != nil {
			return nil, "", err
		}
	}
	_, err = c.AddMembers(ctx, ch.ID, []topology.UserID{users[0].ID, users[1].ID})
	return users, ch.ID, err
}

// waitForAllStandbys waits until every workspace that should have a standby has a ready one.
func (w *cluster) waitForAllStandbys(ctx context.Context) error {
	return eventually(ctx, "wait for all standbys to be ready", func() error {
		res, err := w.api.GetHealth(ctx, &controlv1.GetHealthRequest{})
		if err != nil {
			return err
		}
		if p := res.GetProtection(); p.GetNotReady() > 0 {
			ws, err := w.workspace(ctx, p.GetUnprotected()[0].GetSlug())
			return errors.Join(fmt.Errorf("%d are not, such as {%v}", p.GetNotReady(), ws), err)
		}
		return nil
	})
}
