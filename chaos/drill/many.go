package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/chaos/report"
	"parley/chaos/swarm"
	"parley/client"
)

// The number of workspaces in the lost cell, including the swarm's.
const (
	manyCount      = 1000
	manyCountShort = 50
	// setupConcurrency limits the workspaces that are created or verified concurrently.
	setupConcurrency = 16
)

// forEach calls do for 0 to n-1, at most limit at a time, and returns the first error.
func forEach(ctx context.Context, n, limit int, do func(ctx context.Context, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for i := range n {
		g.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return do(ctx, i)
		})
	}
	return g.Wait()
}

// failOverMany destroys a cell with many workspaces. One user of each then posts until it succeeds.
func failOverMany(ctx context.Context, w *cluster) error {
	count := manyCount
	if w.cfg.Short {
		count = manyCountShort
	}
	all := make([]*smallWorkspace, count-1)
	defer func() {
		for _, s := range all {
			if s != nil {
				s.clients[0].Close()
			}
		}
	}()
	if err := w.createProtected(ctx, all); err != nil {
		return err
	}
	f, err := w.beginFailover(ctx)
	if err != nil {
		return err
	}
	if err := w.killAndWipe(string(w.targetCell().id)); err != nil {
		return err
	}
	var promotion errgroup.Group
	promotion.Go(func() error { return f.waitAndNote(ctx) })
	took := make([]time.Duration, len(all))
	err = forEach(ctx, len(all), len(all), func(ctx context.Context, i int) error {
		err := all[i].postToAll(ctx, "after the failover")
		took[i] = time.Since(f.failedAt)
		return err
	})
	if err := errors.Join(err, promotion.Wait()); err != nil {
		return err
	}
	f.record(f.promoted)
	slices.Sort(took)
	longest := took[len(took)-1]
	w.reportNote("a post succeeded in all %d other workspaces %s after the kill (median %s)", len(all), report.Duration(longest), report.Duration(took[len(took)/2]))
	if longest > cellLossBudget {
		w.reportViolation("all workspaces", true, "the last workspace accepted a post %s after the kill; the budget is %s", report.Duration(longest), cellLossBudget)
	}
	return forEach(ctx, len(all), setupConcurrency, func(ctx context.Context, i int) error {
		if w.verifyMessages(ctx, all[i]); len(all[i].texts) != 2 {
			w.reportViolation(smallCheck, false, "workspace %s has the messages %q, expected the two that were acked", all[i].slug, all[i].texts)
		}
		return ctx.Err()
	})
}

// createProtected fills all with new workspaces in the target cell. Each has a ready standby, and one
// message that was posted while it was ready.
func (w *cluster) createProtected(ctx context.Context, all []*smallWorkspace) error {
	if err := forEach(ctx, len(all), setupConcurrency, func(ctx context.Context, i int) error {
		slug := fmt.Sprintf("many-%d", i+1)
		people, err := w.createTinyWorkspace(ctx, slug, w.regions[0].id)
		if err != nil {
			return err
		}
		user := people[i%len(people)]
		c, err := client.New(client.Config{URL: user.Edges[0], Token: user.Token})
		if err != nil {
			return err
		}
		all[i] = &smallWorkspace{slug: slug, user: user, clients: []*client.Client{c}}
		return w.requestStandby(ctx, slug, w.standbyCell().id)
	}); err != nil {
		return err
	}
	if err := forEach(ctx, len(all), setupConcurrency, func(ctx context.Context, i int) (err error) {
		s := all[i]
		if _, err := w.waitForStandby(ctx, s.slug); err != nil {
			return err
		}
		if err := s.postToAll(ctx, "before the failover"); err != nil {
			return err
		}
		s.texts, err = s.read(ctx)
		return err
	}); err != nil {
		return err
	}
	return w.waitForAllStandbys(ctx)
}

// postOnce posts a message as a user, with retries, and does not record it in a history.
func postOnce(ctx context.Context, slug string, user swarm.Person, text string) error {
	c, err := client.New(client.Config{URL: user.Edges[0], Token: user.Token})
	if err != nil {
		return err
	}
	defer c.Close()
	return (&smallWorkspace{slug: slug, user: user, clients: []*client.Client{c}}).postToAll(ctx, text)
}
