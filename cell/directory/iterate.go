package directory

import (
	"context"
	"iter"

	"parley/internal/topology"
)

// iteratorPageSize is the number of rows that an iterator reads at a time.
const iteratorPageSize = 1000

// WorkspaceLister is the subset of a Directory that AllWorkspaces uses.
type WorkspaceLister interface {
	Workspaces(ctx context.Context, after topology.WorkspaceID, limit int) ([]Workspace, error)
}

// ChannelLister is the subset of a Directory that AllChannelIDs uses.
type ChannelLister interface {
	ChannelIDs(ctx context.Context, p topology.Place, after topology.ChannelID, limit int) ([]topology.ChannelID, error)
}

// AllWorkspaces yields every workspace row, sorted by ID. An error ends the sequence.
func AllWorkspaces(ctx context.Context, d WorkspaceLister) iter.Seq2[Workspace, error] {
	return paginate(Workspace{}, func(last Workspace) ([]Workspace, error) { return d.Workspaces(ctx, last.ID, iteratorPageSize) })
}

// AllChannelIDs yields a workspace generation's channel IDs above after, in order. An error ends the sequence.
func AllChannelIDs(ctx context.Context, d ChannelLister, p topology.Place, after topology.ChannelID) iter.Seq2[topology.ChannelID, error] {
	return paginate(after, func(last topology.ChannelID) ([]topology.ChannelID, error) {
		return d.ChannelIDs(ctx, p, last, iteratorPageSize)
	})
}

// paginate yields the rows that follow start. No query is open while the caller handles a row.
func paginate[T any](start T, pageAfter func(last T) ([]T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for last, more := start, true; more; {
			page, err := pageAfter(last)
			if err != nil {
				var zero T
				yield(zero, err)
				return
			}
			for _, last = range page {
				if !yield(last, nil) {
					return
				}
			}
			more = len(page) == iteratorPageSize
		}
	}
}
