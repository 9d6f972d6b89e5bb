package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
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

// How many small workspaces there are, what is in each, and how much all of them talk.
const (
	smallCount        = 50
	smallCountReduced = 4 // in the short form, and beside engines
	smallUsers        = 3
	smallChannels     = 2
	smallLines        = 10_000
	smallPerS         = 10
	smallConcurrency  = 4 // are made, or looked at
)

// smallWorkspace is a workspace of a few people.
type smallWorkspace struct {
	slug    string
	user    swarm.Person
	clients []*client.Client              // of who, through each edge
	texts   map[topology.MessageID]string // the texts that could be read
	last    moveStatus
}

// smallWorkspaces are all of them, and their people, who talk.
type smallWorkspaces struct {
	*workload
	workspaces []*smallWorkspace
	finish     func() error
}

func (s smallWorkspaces) close() {
	_ = s.finish() // after a drill that went well it has been called
	for _, one := range s.workspaces {
		for _, c := range one.clients {
			c.Close()
		}
	}
}

// startSmallWorkspaces makes the small workspaces, and has their people talk.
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
	all.workload = &workload{seal: history.NewSealer(history.DefaultKey), file: strings.TrimSuffix(w.swarm.file, ".jsonl") + "-small.jsonl"}
	for _, ps := range members {
		all.users = append(all.users, ps...)
	}
	if err := all.initSwarm(swarm.Chatter(2, smallLines, smallPerS), w.cfg.Speed); err != nil {
		return all, err
	}
	_, finish := w.startWorkload(ctx, all.workload)
	all.finish = sync.OnceValue(finish)
	return all, nil
}

// createSmallWorkspace makes a small workspace, with some messages in each channel.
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

// withFailover has who do something through one edge after the other, as good clients do, until it is
// done, refused, or too late.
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

// isTransient reports whether another try may help: people are shown no such error.
func isTransient(err error) bool {
	switch problem.KindOf(err) {
	case problem.Unavailable, problem.Unknown, problem.Exhausted:
		return true
	default:
		return false
	}
}

// postToAll posts a text into every channel.
func (s *smallWorkspace) postToAll(ctx context.Context, text string) error {
	for _, ch := range s.user.Channels {
		err := s.withFailover(ctx, func(ctx context.Context, c *client.Client) error {
			_, err := c.Post(ctx, ch, chat.PostRequest{Text: text, ClientMsgID: text})
			return err
		})
		if err != nil {
			return fmt.Errorf("%s posts: %w", s.slug, err)
		}
	}
	return nil
}

// read is the texts of all channels. What is in threads the checks of the history see to.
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
				return nil, fmt.Errorf("%s reads: %w", s.slug, err)
			}
		}
	}
	return texts, nil
}

// smallCheck is the name under which the drill reports what is wrong with small workspaces.
const smallCheck = "small workspaces"

// verifyMessages reads a small workspace again, and sees that what could be read before still can.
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
			w.reportViolation(smallCheck, false, "message %s of %s could be read as %q, and now as %q", id, s.slug, text, got)
			return
		}
	}
	s.texts = now
}

// verifyInterval is how often somebody reads all of a small workspace that is on its way.
const verifyInterval = time.Second

// moveSmall has a small workspace go along, while somebody reads in it.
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

// verifySmallWorkspaces sees that each small workspace has all that it had, and is served in the cell where it
// should be and nowhere else; and that its people missed nothing.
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
	if p := all.Progress(""); p.Failed+p.Unknown > 0 { // those that took too long are among both
		w.reportViolation(smallCheck, true, "of %d posts %d were refused, and %d never answered", p.OK+p.Failed+p.Unknown, p.Failed, p.Unknown)
	}
	run, err := check.Load(all.file)
	if err != nil {
		return err
	}
	for _, c := range run.Check(check.Options{Key: history.DefaultKey, Only: []string{"kept", "order", "stream", "published", "retry", "readstate", "leak"}}).Checks {
		if c.Verdict == check.Violated {
			w.reportViolation(smallCheck+", "+c.Name, c.Late, "%s", c.First)
		}
	}
	return w.checkPlacement(ctx)
}
