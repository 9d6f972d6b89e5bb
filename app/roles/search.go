package roles

import (
	"context"
	"sync"
	"time"

	"parley/cell/finder"
	"parley/cell/pace"
	"parley/cell/search"
	"parley/cell/search/rebuild"
	"parley/cell/search/upgrade"
	"parley/internal/lifecycle"
	"parley/internal/topology"
)

// searchCounter counts what people search for in each workspace.
type searchCounter struct {
	*finder.Finder

	mu     sync.Mutex
	counts map[topology.WorkspaceID]int
}

// Find implements api.Search.
func (s *searchCounter) Find(ctx context.Context, a finder.Asker, r finder.Request) (finder.Page, error) {
	s.mu.Lock()
	if s.counts == nil {
		s.counts = map[topology.WorkspaceID]int{}
	}
	s.counts[a.Workspace]++
	s.mu.Unlock()
	return s.Finder.Find(ctx, a, r)
}

// collect is how many searches there were in each workspace since this was asked last.
func (s *searchCounter) collect() map[topology.WorkspaceID]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := s.counts
	s.counts = nil
	return counts
}

// newFinder answers searches, on the cell's index.
func (w *cell) newFinder() *finder.Finder {
	return finder.New(finder.Deps{
		Index: w.index, Directory: w.cached, Messages: w.servers, Now: time.Now, Log: w.log,
	})
}

// pacedIndex is an index that gets what nobody waits for.
type pacedIndex struct {
	search.Index

	pacer *pace.Pacer
}

func (y pacedIndex) Put(ctx context.Context, docs []search.Doc) error {
	done, err := y.pacer.Turn(ctx, pace.Old)
	if err != nil {
		return err
	}
	defer done()
	return y.Index.Put(ctx, docs)
}

func (w *cell) rebuilder(index search.Index) *rebuild.Rebuilder {
	return rebuild.New(w.cached, w.servers, pacedIndex{index, w.pacer}, time.Now)
}

// upgradeRetryInterval is between the tries to make an index of an earlier build anew.
const upgradeRetryInterval = 5 * time.Second

// wireUpgrade has the index of an earlier build made anew, if there is one.
func (w *cell) wireUpgrade() {
	x, ok := w.index.(*upgrade.Index)
	if !ok {
		return
	}
	r := w.rebuilder(x.Store)
	reindex := func(ctx context.Context, p topology.Place) error {
		for cursor, done := "", false; !done; {
			step, err := r.Step(ctx, p, cursor)
			if err != nil {
				return err
			}
			cursor, done = step.Cursor, step.Done
		}
		return nil
	}
	w.add(lifecycle.Part{Name: "search upgrade", Run: func(ctx context.Context, ready func()) error {
		ready()
		tick := time.NewTicker(upgradeRetryInterval)
		defer tick.Stop()
		for {
			err := x.Finish(ctx, reindex)
			if err == nil {
				w.log.Info("the search index of an earlier version was made anew")
				<-ctx.Done()
				return nil
			}
			if ctx.Err() != nil {
				return nil
			}
			w.log.Warn("the search index of an earlier version is not made anew yet", "err", err)
			select {
			case <-tick.C:
			case <-ctx.Done():
				return nil
			}
		}
	}})
}
