package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"parley/chaos/canary"
	"parley/chaos/history"
	"parley/chaos/report"
	"parley/chaos/swarm"
	"parley/client"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

const (
	overloadCheck = "overload"
	// overloadMemoryLimit applies to the two cells and the edge that the overload reaches.
	overloadMemoryLimit = 1536 << 20
	// overloadTimeout limits the time until the rebalancer has moved the hot workspace.
	overloadTimeout = 3 * time.Minute
	// The hot workspace's users who flood the cell, and those whose history is checked.
	floodUsers, checkedUsers = 128, 6
	// floodReaders of the flooding users also read pages of longMessages in closed loops.
	floodReaders, longMessages = 32, 25
	// floodRate is the posts per second of each flooding user, just below a socket's limit.
	floodRate = 45
)

// overloadAndRebalance makes a workspace overload the swarm's cell until the automatic policy has moved it
// to an empty one. Both workspaces have a standby. It uses the second site, whose cell can be on engines.
func overloadAndRebalance(ctx context.Context, w *cluster) error {
	site := w.regions[1]
	if err := w.prepareOverload(ctx, site); err != nil {
		return err
	}
	checked, err := w.seed(ctx, noisyWorkspace, "checked", checkedUsers, 2, checkedUsers)
	if err != nil {
		return err
	}
	hot, err := newLoad(w.sideFile("hot"), checked.People(history.RoleSwarm, w.edgesForUser), swarm.Chatter(3, smallLines, smallPerS), 1, canary.ActivityMix)
	if err != nil {
		return err
	}
	hot.Start(ctx)
	err = errors.Join(w.floodUntilMoved(ctx, site), hot.Finish(ctx))
	if err != nil {
		return err
	}
	p := hot.Progress("")
	w.reportNote("the hot workspace's other users had %d operations acknowledged, %d refused and %d unanswered", p.OK, p.Failed, p.Unknown)
	if p := w.swarm.Progress(history.RoleSwarm); p.Failed+p.Unknown > 0 {
		w.reportViolation(overloadCheck, true, "%d of the neighbour's operations were refused and %d got no response", p.Failed, p.Unknown)
	}
	return w.checkSideHistory(overloadCheck, hot.File)
}

// prepareOverload puts both workspaces into the site's first cell, and starts its empty second one.
func (w *cluster) prepareOverload(ctx context.Context, site region) error {
	if _, err := w.cli(ctx, "workspace", "create", "--slug", noisyWorkspace, "--region", string(site.id)); err != nil {
		return err
	}
	for _, slug := range []string{noisyWorkspace, swarmWorkspace} {
		if err := w.protect(ctx, slug, w.targetCell().id); err != nil {
			return err
		}
	}
	if err := w.startSpares(ctx); err != nil {
		return err
	}
	for _, name := range w.overloadedProcesses(site) {
		if err := w.Node(name).LimitMemory(overloadMemoryLimit); err != nil {
			return fmt.Errorf("limit the memory of %s: %w", name, err)
		}
	}
	return nil
}

func (w *cluster) overloadedProcesses(site region) []string {
	return append(append(site.cell.names(), site.spare[0].names()...), string(site.edge.id))
}

// floodUntilMoved floods the site's first cell until the hot workspace has left it.
func (w *cluster) floodUntilMoved(ctx context.Context, site region) error {
	in, err := w.seed(ctx, noisyWorkspace, "flood", floodUsers, floodUsers/2, 4)
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, overloadTimeout)
	var n noise
	defer n.sockets.Wait()
	defer stop()
	if err := n.flood(ctx, in.People(history.RoleSwarm, func(int) []string { return []string{site.edge.url()} })); err != nil {
		return err
	}
	began, peaks := time.Now(), map[string]int64{}
	if err := w.retryCLI(ctx, "policy", "set", "--automatic", "--max-pause", "5s"); err != nil {
		return err
	}
	m, err := w.watchOverload(ctx, site, peaks)
	if err != nil {
		return err
	}
	w.reportNote("the rebalancer began to move the hot workspace after %s, and took %s; of its %d posts, %d were acknowledged, %d were refused, and %d timed out or failed; peak RSS of its cell %d MB and its edge %d MB",
		report.Duration(time.UnixMicro(m.Begun).Sub(began)), report.Duration(time.Duration(m.Ended-m.Begun)*time.Microsecond),
		n.sent.Load(), n.acked.Load(), n.limited.Load(), n.other.Load(), peaks[string(site.cell.id)]/1e6, peaks[string(site.edge.id)]/1e6)
	if n.limited.Load() == 0 {
		return errors.New("the cell refused none of the hot workspace's posts")
	}
	return nil
}

// flood makes every user post at a constant rate, and some of them read large pages, until ctx is done.
func (n *noise) flood(ctx context.Context, people []swarm.Person) error {
	author, err := client.New(client.Config{URL: people[0].Edges[0], Token: people[0].Token})
	if err != nil {
		return err
	}
	defer author.Close()
	ch, err := author.CreateChannel(ctx, chat.CreateChannelRequest{Name: "long-messages"})
	for i := 0; i < longMessages && err == nil; i++ {
		_, err = author.Post(ctx, ch.ID, chat.PostRequest{Text: strings.Repeat("a long line ", 3000)})
	}
	if err != nil {
		return err
	}
	for _, p := range people[:floodReaders] {
		c, err := client.New(client.Config{URL: p.Edges[0], Token: p.Token})
		if err != nil {
			return err
		}
		n.sockets.Go(func() {
			defer c.Close()
			for sleep.For(ctx, 10*time.Millisecond) == nil {
				_, _ = c.Before(ctx, ch.ID, "", chat.PageMax) // refusals are expected
			}
		})
	}
	return forEach(ctx, len(people), setupConcurrency, func(_ context.Context, i int) error { return n.add(ctx, people[i], floodRate) })
}

// watchOverload waits until the hot workspace has moved. Meanwhile it records each process's peak RSS, and
// checks that nothing else changes: the neighbour stays, and no standby is degraded or promoted.
func (w *cluster) watchOverload(ctx context.Context, site region, peaks map[string]int64) (m moveStatus, _ error) {
	violation := sync.OnceFunc(func() { w.reportViolation(overloadCheck, true, "the overload degraded a standby") })
	for sleep.For(ctx, 5*pollInterval) == nil {
		for _, name := range w.overloadedProcesses(site) {
			rss, err := w.Node(name).RSS()
			if err = errors.Join(w.Node(name).Alive(), err); err != nil {
				return m, fmt.Errorf("%s ended under a memory limit of %d MiB: %w", name, overloadMemoryLimit>>20, err)
			}
			peaks[name] = max(peaks[name], rss)
		}
		neighbour, neighbourErr := w.workspace(ctx, swarmWorkspace)
		hot, hotErr := w.workspace(ctx, noisyWorkspace)
		switch {
		case neighbourErr != nil || hotErr != nil: // the next poll decides
		case neighbour.GetCell() != string(site.cell.id):
			return m, fmt.Errorf("the neighbour has moved or failed over to %s", neighbour.GetCell())
		case hot.GetCell() != string(site.cell.id):
			return w.checkOverloadMove(ctx, hot, site)
		case neighbour.GetStandby().GetStatus() != "ready" || hot.GetStandby().GetStatus() != "ready":
			violation()
		}
	}
	m, _ = w.latestMove(context.WithoutCancel(ctx), noisyWorkspace) // it only adds detail
	return m, fmt.Errorf("the rebalancer did not move the hot workspace within %s; its latest move is %+v", overloadTimeout, m)
}

func (w *cluster) checkOverloadMove(ctx context.Context, hot *controlv1.Workspace, site region) (moveStatus, error) {
	m, err := w.latestMove(ctx, noisyWorkspace)
	if err == nil && (m.To != string(site.spare[0].id) || hot.GetCell() != m.To) {
		err = fmt.Errorf("the hot workspace is in %s, and its latest move was to %q", hot.GetCell(), m.To)
	}
	if err != nil {
		return m, err
	}
	return w.waitForMove(ctx, m.Number)
}
