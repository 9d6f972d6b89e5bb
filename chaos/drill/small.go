package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/chaos/check"
	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Number, size and combined post rate of the small workspaces.
const (
	smallCount        = 50
	smallCountReduced = 4 // in short mode and on engines
	smallUsers        = 3
	smallChannels     = 2
	smallLines        = 10_000
	smallPerS         = 10
	smallConcurrency  = 4 // workspaces created or verified concurrently
)

// smallWorkspace is a workspace with a few users.
type smallWorkspace struct {
	slug    string
	user    swarm.Person
	clients []*client.Client              // the user's clients, one per edge
	texts   map[topology.MessageID]string // message texts from the last successful read
	last    moveStatus
}

// smallWorkspaces holds all small workspaces and their shared workload.
type smallWorkspaces struct {
	*workload
	workspaces []*smallWorkspace
	finish     func() error
}

func (s smallWorkspaces) close() {
	_ = s.finish() // already called if the drill succeeded
	for _, one := range s.workspaces {
		for _, c := range one.clients {
			c.Close()
		}
	}
}

// startSmallWorkspaces creates the small workspaces and starts their workload.
func (w *cluster) startSmallWorkspaces(ctx context.Context) (all smallWorkspaces, err error) {
	count := smallCount
	if w.cfg.Short || w.cfg.Engines != "" {
		count = smallCountReduced
	}
	all.workspaces = make([]*smallWorkspace, count)
	members := make([][]swarm.Person, count)
	prefix := fmt.Sprintf("small-%d", time.Now().Unix())
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(smallConcurrency)
	for i := range count {
		g.Go(func() (err error) {
			all.workspaces[i], members[i], err = w.createSmallWorkspace(groupCtx, fmt.Sprintf("%s-%d", prefix, i+1), w.regions[i%len(w.regions)])
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return all, err
	}
	load, err := newLoad(w.sideFile("small"), slices.Concat(members...), swarm.Chatter(2, smallLines, smallPerS), w.cfg.Speed, 0)
	if err != nil {
		return all, err
	}
	load.Start(ctx)
	all.workload, all.finish = load, sync.OnceValue(func() error { return load.Finish(ctx) })
	return all, nil
}

// createSmallWorkspace creates a small workspace with a few messages in each channel.
func (w *cluster) createSmallWorkspace(ctx context.Context, slug string, r region) (*smallWorkspace, []swarm.Person, error) {
	if _, err := w.cli(ctx, "workspace", "create", "--slug", slug, "--region", string(r.id)); err != nil {
		return nil, nil, err
	}
	in, err := w.seed(ctx, slug, slug, smallUsers, smallChannels, smallUsers)
	if err != nil {
		return nil, nil, err
	}
	members := in.People(history.RoleSwarm, w.edgesForUser)
	s := &smallWorkspace{slug: slug, user: members[0]}
	for _, url := range s.user.Edges {
		c, err := client.New(client.Config{URL: url, Token: s.user.Token})
		if err != nil {
			return nil, nil, err
		}
		s.clients = append(s.clients, c)
	}
	for i := range smallUsers {
		if err := s.postToAll(ctx, fmt.Sprintf("hello %d", i+1)); err != nil {
			return nil, nil, err
		}
	}
	s.texts, err = s.read(ctx)
	return s, members, err
}

// withFailover calls do with the client of each edge in turn until it succeeds, fails permanently
// or times out.
func (s *smallWorkspace) withFailover(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	for try := 0; ; try++ {
		err := do(ctx, s.clients[try%len(s.clients)])
		if err == nil || ctx.Err() != nil || !isTransient(err) {
			return err
		}
	}
}

// isTransient reports whether a retry may succeed. Real clients do not show such errors to users.
func isTransient(err error) bool {
	switch problem.KindOf(err) {
	case problem.Unavailable, problem.Unknown, problem.Exhausted:
		return true
	default:
		return false
	}
}

// postToAll posts text to every channel.
func (s *smallWorkspace) postToAll(ctx context.Context, text string) error {
	for _, ch := range s.user.Channels {
		err := s.withFailover(ctx, func(ctx context.Context, c *client.Client) error {
			_, err := c.Post(ctx, ch, chat.PostRequest{Text: text, ClientMsgID: text})
			return err
		})
		if err != nil {
			return fmt.Errorf("post to workspace %s: %w", s.slug, err)
		}
	}
	return nil
}

// read returns the texts of the top-level messages in all channels. The history checks cover thread
// replies.
func (s *smallWorkspace) read(ctx context.Context) (texts map[topology.MessageID]string, err error) {
	texts = map[topology.MessageID]string{}
	for _, ch := range s.user.Channels {
		for after, more := topology.MessageID("0"), true; more; {
			err := s.withFailover(ctx, func(ctx context.Context, c *client.Client) error {
				page, err := c.After(ctx, ch, after, chat.PageMax)
				for _, m := range page.Messages {
					after, texts[m.MessageID] = m.MessageID, m.Text
				}
				more = page.HasMore
				return err
			})
			if err != nil {
				return nil, fmt.Errorf("read messages of workspace %s: %w", s.slug, err)
			}
		}
	}
	return texts, nil
}

// smallCheck is the check name for violations in small workspaces.
const smallCheck = "small workspaces"

// verifyMessages rereads a small workspace and verifies that all previously read messages are
// present and unchanged.
func (w *cluster) verifyMessages(ctx context.Context, s *smallWorkspace) {
	now, err := s.read(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		w.reportViolation(smallCheck, isTransient(err), "%v", err)
		return
	}
	for id, text := range s.texts {
		if got, ok := now[id]; !ok || got != text {
			w.reportViolation(smallCheck, false, "message %s in workspace %s was lost or changed: text was %q, now %q", id, s.slug, text, got)
			return
		}
	}
	s.texts = now
}

// verifyInterval is the interval between full reads of a small workspace during its move.
const verifyInterval = time.Second

// moveSmall moves a small workspace while repeatedly verifying its messages.
func (t *moveDrill) moveSmall(ctx context.Context, s *smallWorkspace, l moveRound) (err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.last, err = t.runMove(ctx, s.slug, s.last, l)
	}()
	for {
		t.verifyMessages(ctx, s)
		select {
		case <-done:
			t.verifyMessages(ctx, s)
			return err
		case <-time.After(verifyInterval):
		}
	}
}

// verifySmallWorkspaces verifies that each small workspace has all its messages and is served only
// by its assigned cell, and that its users missed no events.
func (w *cluster) verifySmallWorkspaces(ctx context.Context, all smallWorkspaces) error {
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(smallConcurrency)
	for _, s := range all.workspaces {
		g.Go(func() error {
			if err := s.postToAll(groupCtx, "good night"); err != nil && groupCtx.Err() == nil {
				w.reportViolation(smallCheck, isTransient(err), "%v", err)
			}
			w.verifyMessages(groupCtx, s)
			return groupCtx.Err()
		})
	}
	if err := errors.Join(g.Wait(), all.finish()); err != nil {
		return err
	}
	if p := all.Progress(""); p.Failed+p.Unknown > 0 { // either count can include timeouts
		w.reportViolation(smallCheck, true, "of %d posts, %d were rejected and %d got no response", p.OK+p.Failed+p.Unknown, p.Failed, p.Unknown)
	}
	if err := w.checkSideHistory(smallCheck, all.File); err != nil {
		return err
	}
	return w.checkPlacement(ctx)
}

// checkSideHistory reports the violations in the history of an additional workload.
func (w *cluster) checkSideHistory(name, file string) error {
	run, err := check.Load(file)
	if err != nil {
		return err
	}
	for _, c := range run.Check(check.Options{Key: history.DefaultKey, Only: []string{"kept", "order", "stream", "published", "retry", "readstate", "leak"}}).Checks {
		if c.Verdict == check.Violated {
			w.reportViolation(name+", "+c.Name, c.Late, "%s", c.First)
		}
	}
	return nil
}
