package retention

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// previewPageTime is how long a dry run counts before it returns a page. It leaves most of the
// request's timeout for the last channels.
const previewPageTime = 2 * time.Second

// previewConcurrency is the number of channels that a dry run counts at a time, so that their round trips overlap.
const previewConcurrency = 8

// Preview counts what Set would remove today, and changes nothing. For a workspace, it covers the
// channels without a period of their own, starting above after.
func (s *Service) Preview(ctx context.Context, p topology.Place, ch topology.ChannelID, days *int, after topology.ChannelID) (chat.RetentionResult, error) {
	var out chat.RetentionResult
	if err := checkDays(days); err != nil {
		return out, err
	}
	periods, err := s.deps.Directory.ChannelSettings(ctx, p, settingName)
	if err != nil {
		return out, err
	}
	switch {
	case days != nil:
		out.Days = *days
	case ch != "":
		out.Retention = chat.Retention{Days: parseDays(periods[""]), Inherited: true}
	}
	if out.Days == 0 {
		return out, nil
	}
	start := s.deps.Now()
	before := cutoff(start, out.Days)
	sum := previewSum{RetentionResult: out}
	if ch != "" {
		err = s.count(ctx, topology.ChannelRef{Place: p, Channel: ch}, before, &sum)
		return sum.RetentionResult, err
	}
	g, counting := errgroup.WithContext(ctx)
	g.SetLimit(previewConcurrency)
	var next topology.ChannelID
	for id, err := range directory.AllChannelIDs(counting, s.deps.Directory, p, after) {
		if err = cmp.Or(err, counting.Err()); err != nil {
			return out, cmp.Or(g.Wait(), err)
		}
		if isOwnPeriod(periods[id]) {
			continue
		}
		g.Go(func() error { return s.count(counting, topology.ChannelRef{Place: p, Channel: id}, before, &sum) })
		if s.deps.Now().Sub(start) >= previewPageTime {
			next = id
			break
		}
	}
	err = g.Wait()
	sum.Next = string(next)
	return sum.RetentionResult, err
}

// previewSum adds up the counts of concurrent calls.
type previewSum struct {
	chat.RetentionResult

	mu sync.Mutex
}

// count adds a channel's messages and files from before a time to sum.
func (s *Service) count(ctx context.Context, ch topology.ChannelRef, before int64, sum *previewSum) error {
	due, err := s.deps.Channels.Expire(ctx, channel.Expiration{Channel: ch, Before: before, DryRun: true})
	if problem.Is(err, problem.NotFound) { // the channel is being deleted
		return nil
	}
	if err != nil || (due.Messages == 0 && !due.More) {
		return err
	}
	files, bytes, err := s.deps.Files.Expire(ctx, ch, before, true)
	sum.mu.Lock()
	defer sum.mu.Unlock()
	sum.Channels++
	sum.Messages += due.Messages
	sum.AtLeast = sum.AtLeast || due.More
	sum.Files += files
	sum.FileBytes += bytes
	return err
}
