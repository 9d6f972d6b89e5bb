package replica

import (
	"cmp"
	"context"
	"hash/maphash"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/readstate"
	"parley/internal/failpoint"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// positionConcurrency limits the number of users whose read positions are looked up concurrently.
const positionConcurrency = 16

// positionCopyInterval is how often read positions are copied until cutover is near. Copying them
// costs one query per user, and most are unchanged.
const positionCopyInterval = 20 * time.Second

// maybeCopyPositions copies read positions if cutover is near or positionCopyInterval has elapsed.
func (c *copier) maybeCopyPositions(ctx context.Context, nearCutover bool) error {
	now := time.Now()
	if c.finalPass && failpoint.Mutant(failpoint.LeaveMarks) {
		return nil
	}
	if !nearCutover && now.Sub(c.positionsCopiedAt) < positionCopyInterval {
		return nil
	}
	_, err := c.copyPositions(ctx)
	if err == nil {
		c.positionsCopiedAt = now
	}
	return err
}

// copyPositions copies users' read positions and records. final reports whether they can no longer
// change in the source cell. The first response shows whether that cell has records. From then on,
// both requests share a round trip.
func (c *copier) copyPositions(ctx context.Context) (final bool, err error) {
	if !c.records.supported {
		if final, err = c.copyMarks(ctx); err != nil || !c.records.supported {
			return final, err
		}
		recordsFinal, err := c.copyRecords(ctx, &c.records)
		return final && recordsFinal, err
	}
	var recordsFinal bool
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		recordsFinal, err = c.copyRecords(ctx, &c.records)
		return err
	})
	g.Go(func() (err error) {
		final, err = c.copyMarks(ctx)
		return err
	})
	err = g.Wait()
	return final && recordsFinal, err
}

// copyMarks copies users' read positions, keeping the higher of the local and remote values.
// final reports whether they can no longer change in the source cell.
func (c *copier) copyMarks(ctx context.Context) (final bool, err error) {
	final = true
	next, err := c.remote.eachMarksPage(ctx, c.positionsToken, func(page cellapi.CopyMarksPage, size int) error {
		c.updateProgress(func(p *cellapi.CopyProgress) { p.Bytes += int64(size) })
		final = final && page.Final
		c.records.supported = c.records.supported || page.Records
		return c.mergePositions(ctx, page.Users)
	})
	if err == nil {
		c.positionsToken = next
	}
	return final, err
}

// Marks calls handle with the read positions that changed since a token was issued, or with all of
// them if the token is empty or unknown. It returns the next token.
func (r *Client) Marks(ctx context.Context, since string, handle func([]cellapi.CopyUser) error) (next string, err error) {
	return r.eachMarksPage(ctx, since, func(page cellapi.CopyMarksPage, _ int) error { return handle(page.Users) })
}

func (r *Client) eachMarksPage(ctx context.Context, since string, handle func(page cellapi.CopyMarksPage, size int) error) (next string, err error) {
	after, more, begun := topology.UserID(""), true, false
	var handleErr error // send would retry on another gateway, but the cursor has advanced
	handleChunk := func(b []byte) error {
		var page cellapi.CopyMarksPage
		if err := cmp.Or(handleErr, decode(b, &page)); err != nil {
			return err
		}
		if !begun {
			next, begun = page.Token, true
		}
		if more = page.More && len(page.Users) > 0; more {
			after = page.Users[len(page.Users)-1].User
		}
		handleErr = handle(page, len(b))
		return handleErr
	}
	for more && err == nil { // one request suffices unless the response is not streamed or is interrupted
		err = r.stream(ctx, request{method: http.MethodGet, part: cellapi.CopyMarks, query: url.Values{"after": {string(after)}, "since": {since}}}, handleChunk)
	}
	return next, cmp.Or(handleErr, err)
}

// forEachUser calls do concurrently for the users that have read positions.
func forEachUser(ctx context.Context, users []cellapi.CopyUser, do func(context.Context, cellapi.CopyUser) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(positionConcurrency)
	for _, u := range users {
		if len(u.Marks) > 0 {
			g.Go(func() error { return do(ctx, u) })
		}
	}
	return g.Wait()
}

// hashPositions returns an order-independent hash of read positions.
func hashPositions(marks []cellapi.CopyMark) (hash uint64) {
	for _, m := range marks {
		hash ^= maphash.Comparable(hashSeed, m)
	}
	return hash
}

var hashSeed = maphash.MakeSeed() //nolint:gochecknoglobals // one seed per process

// mergePositions stores the positions of the users for whom they differ from those that it stored last.
func (c *copier) mergePositions(ctx context.Context, users []cellapi.CopyUser) error {
	c.mu.Lock()
	changed := slices.DeleteFunc(slices.Clone(users), func(u cellapi.CopyUser) bool { return c.positionHashes[u.User] == hashPositions(u.Marks) })
	c.mu.Unlock()
	if err := c.PutMarks(ctx, changed); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range changed {
		c.positionHashes[u.User] = hashPositions(u.Marks)
	}
	return nil
}

// positionBatchSize limits the read positions in one write.
const positionBatchSize = 1024

// PutMarks merges read positions into the copy.
func (w *Writer) PutMarks(ctx context.Context, users []cellapi.CopyUser) error {
	var mu sync.Mutex
	var all []readstate.Update
	err := forEachUser(ctx, users, func(ctx context.Context, u cellapi.CopyUser) error {
		newer, err := w.newerPositions(ctx, u)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, newer...)
		return err
	})
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(all, positionBatchSize) {
		if _, err := readstate.PutPositions(ctx, w.Marks, batch); err != nil {
			return err
		}
	}
	return nil
}

// maxPointReads is the number of a user's positions above which reading all of them is cheaper than reading each.
const maxPointReads = 3

// newerPositions returns those of a user's positions that would change the copy.
func (w *Writer) newerPositions(ctx context.Context, u cellapi.CopyUser) (newer []readstate.Update, _ error) {
	user, channels := readstate.User{Place: w.place, ID: u.User}, make([]topology.ChannelID, len(u.Marks))
	for i, m := range u.Marks {
		channels[i] = m.Channel
	}
	var have map[topology.ChannelID]readstate.Position
	var err error
	if len(channels) > maxPointReads {
		have, err = w.Marks.Marks(ctx, user)
	} else {
		have, err = w.Marks.MarksIn(ctx, user, channels)
	}
	if err != nil {
		return nil, err
	}
	for _, m := range u.Marks {
		mark := readstate.Position{Version: m.Version, Seq: m.Seq, Rev: m.Rev, Message: m.Message}
		if have[m.Channel].With(mark) != have[m.Channel] {
			newer = append(newer, readstate.Update{User: user, Channel: m.Channel, Position: mark})
		}
	}
	return newer, nil
}
