package msglog

import (
	"context"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/internal/topology"
)

// RedactedTime is the write time of a redacted row. It exceeds the write times of a shard's first
// four million owners.
const RedactedTime = 1<<62 - 1

// redactConcurrency limits the rows that one Redact call rewrites concurrently.
const redactConcurrency = 16

// Redact erases the text of the posts and edits at revs. The deletion of their messages must be
// confirmed. Redact is idempotent and skips rows that the log has dropped.
//
// It needs no fence check: the rows are confirmed, so every owner computes the same replacement. A
// write time from the fencing token would be wrong here, because a concurrent takeover that had read
// the original row would write it back under a higher token.
func (h *Hold) Redact(ctx context.Context, ch topology.ChannelRef, revs []topology.Rev) error {
	if len(revs) == 0 {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(redactConcurrency)
	for _, rev := range revs {
		g.Go(func() error {
			cs, err := h.Tail(ctx, ch, rev, 1)
			if err != nil || len(cs) == 0 || cs[0].TextOf() == 0 || cs[0].Flags&change.Redacted != 0 {
				return err
			}
			return h.log.store.Redact(ctx, ch, rev, cs[0].WithoutText().Append(nil))
		})
	}
	return g.Wait()
}
