package workload

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// SignIns measures the latency of posts while many users sign in with a password at the same time.
type SignIns struct {
	Users int // simultaneous sign-ins
	PerS  int // posts per second
}

// SignInsSize returns the parameters used for the published results.
func SignInsSize() SignIns { return SignIns{Users: 500, PerS: 200} }

const (
	benchmarkPassword = "seven maples by the harbour"
	// signInBaselineDuration is long enough for a p99 at 50 posts per second.
	signInBaselineDuration = 10 * time.Second
	joinConcurrency        = 4
)

// Run measures the p99 delivery latency on a quiet cell, and then from the start of a burst of sign-ins
// until the last of them has a session.
func (w SignIns) Run(ctx context.Context, e *Env) ([]Row, error) {
	if w.Users < 1 || w.Users > 2000 || w.PerS < 1 {
		return nil, problem.Field("users", "must be 1 to 2,000, with at least 1 post per second")
	}
	dir, remove, err := e.tempDir("sign-in")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := e.parleySubject(ctx, dir, chatterSeed(), 1, nil)
	if err != nil {
		return nil, err
	}
	defer s.close()
	e.Say(fmt.Sprintf("parley: creating %d accounts", w.Users))
	stop := keepAlive(ctx, []*subject{s})
	workspace := s.parley.FirstWorkspace()
	err = createAccounts(ctx, s.parley, workspace, w.Users)
	if stop(); err != nil {
		return nil, err
	}
	burst := func(ctx context.Context) error { return w.burst(ctx, s.parley, workspace) }
	var busy, quiet []runResult
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		q, err := s.measure(ctx, load.Plan{PerS: w.PerS, Warm: e.Warm, For: max(e.For, signInBaselineDuration)}, nil)
		if err != nil {
			return nil, err
		}
		b, err := s.measureWhile(ctx, w.PerS, burst)
		if err != nil {
			return nil, err
		}
		busy, quiet = append(busy, b), append(quiet, q)
	}
	r := disturbanceRow(fmt.Sprintf("%d posts/s during %d simultaneous sign-ins", w.PerS, w.Users), busy, quiet, 2)
	r.Notes = append(r.Notes, fmt.Sprintf("The last user had a session after %s. Each user has a separate connection, and retries after a 503.",
		formatMedian(busy, func(m runResult) time.Duration { return m.Took })))
	r.Profile, err = e.profileWhile(ctx, s.parley, filepath.Join(dir, "sign-in.pprof"), burst)
	return []Row{r}, err
}

func benchmarkEmail(user int) string { return fmt.Sprintf("employee-%d@example.com", user) }

// createAccounts creates accounts with passwords through one reusable invitation.
func createAccounts(ctx context.Context, c *cluster.Cluster, workspace string, users int) error {
	token, err := c.AdminToken(ctx, workspace)
	if err != nil {
		return err
	}
	admin, err := c.ClientWithToken(token)
	if err != nil {
		return err
	}
	defer admin.Close()
	created, err := admin.CreateInvitations(ctx, chat.InvitationRequest{Reusable: true})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(joinConcurrency)
	for user := range users {
		g.Go(func() error {
			_, err := admin.AcceptInvitation(ctx, chat.AcceptInvitation{Token: created.Invitations[0].Token, Email: benchmarkEmail(user), Password: benchmarkPassword})
			return err
		})
	}
	return g.Wait()
}

// burst signs all users in at the same time.
func (w SignIns) burst(ctx context.Context, c *cluster.Cluster, workspace string) error {
	edges, err := c.Edges()
	if err != nil {
		return err
	}
	browser := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
	defer browser.CloseIdleConnections()
	g, ctx := errgroup.WithContext(ctx)
	for user := range w.Users {
		g.Go(func() error {
			anonymous, err := c.ClientWithToken("")
			if err != nil {
				return err
			}
			defer anonymous.Close()
			result, err := anonymous.SignInWithPassword(ctx, workspace, benchmarkEmail(user), benchmarkPassword)
			if err != nil {
				return err
			}
			return redeemLink(ctx, browser, "http://"+edges[0], result.Link)
		})
	}
	return g.Wait()
}

func redeemLink(ctx context.Context, browser *http.Client, edge, link string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, edge+"/api/v1/sessions", strings.NewReader(fmt.Sprintf(`{"link":%q}`, link)))
	if err != nil {
		return err
	}
	res, err := browser.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // only the status matters
	if res.StatusCode != http.StatusCreated {
		return problem.New(problem.KindForStatus(res.StatusCode), "cannot redeem a sign-in link: %s", res.Status)
	}
	return nil
}
