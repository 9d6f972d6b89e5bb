package cluster

import (
	"context"
	"time"

	"parley/bench/backlog"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Imported is a channel that an import made.
type Imported struct {
	Name string             `json:"channel"`
	ID   topology.ChannelID `json:"id"`
}

// Import brings a Slack export into the workspace, as an operator does.
func (c *Cluster) Import(ctx context.Context, file string) ([]Imported, error) {
	var made []Imported
	err := c.workspaceCommand(ctx, importTimeout, &made, "import", "slack", file)
	return made, err
}

// Behind is what waits to be derived, emitted and handled.
func (c *Cluster) Behind(ctx context.Context) (w backlog.Waiting, err error) {
	for _, a := range c.info.Admin {
		if len(c.info.Workspaces) == 0 || a.Name != string(c.info.Workspaces[0].Cell) {
			continue
		}
		page, err := get(ctx, callTimeout, a.URL+"/metrics")
		if err != nil {
			return w, err
		}
		w, err = backlog.Read(string(page))
		if err == nil && (w.Told == 0 || w.Told < c.lagSeries) {
			err = problem.New(problem.Unavailable, "the cell tells %d of %d lags", w.Told, c.lagSeries)
		}
		c.lagSeries = max(c.lagSeries, w.Told)
		return w, err
	}
	return w, problem.New(problem.Unsupported, "this parley has no admin listener that tells what waits in its cell")
}

// Settle waits until no more than most changes and events wait.
func (c *Cluster) Settle(ctx context.Context, limit float64, progress func(behind float64)) error {
	return backlog.Settle(ctx, limit, func(ctx context.Context) (float64, error) {
		w, err := c.Behind(ctx)
		return w.All, err
	}, progress)
}

// Find waits until search finds a word in a public channel, for somebody who joins it.
func (c *Cluster) Find(ctx context.Context, ch topology.ChannelID, word string) error {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	if len(c.info.Edges) == 0 || len(c.info.Workspaces) == 0 || len(c.info.Workspaces[0].Users) == 0 {
		return problem.New(problem.Internal, "the cluster has nobody who could search")
	}
	searcher, err := client.New(client.Config{URL: c.info.Edges[0].URL, Token: c.info.Workspaces[0].Users[0].Token})
	if err != nil {
		return err
	}
	defer searcher.Close()
	if _, err := searcher.Join(ctx, ch); err != nil {
		return err
	}
	t := time.NewTicker(findInterval)
	defer t.Stop()
	for {
		page, err := searcher.Search(ctx, client.SearchQuery{Text: word, Channel: ch})
		if err == nil && !page.Degraded && len(page.Messages) > 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return problem.Wrap(err, problem.Unavailable, "%q is not found in channel %s", word, ch)
		case <-t.C:
		}
	}
}
