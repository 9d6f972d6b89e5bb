package replica

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/readstate"
	"parley/cell/router"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Adopter commits copied changes; see channel.Server.Adopt.
type Adopter interface {
	Adopt(ctx context.Context, c channel.Copied) (channel.Head, error)
}

// Target is what a copy is written to.
type Target struct {
	Directory *directory.Cache
	Channels  Adopter
	Marks     readstate.Store
	Web       http.RoundTripper // to other cells' gateways
	// Waiting counts the events that the cell's workers have not handled; nil = there are none.
	Waiting func(ctx context.Context) (uint64, error)
	Own     *Source // reads this cell
	Log     *slog.Logger
}

// copier fills one copy, pass after pass, until it is stopped.
type copier struct {
	Target
	bus     router.Bus
	place   topology.Place
	remote  *sourceClient
	claim   uint64
	wake    chan struct{} // capacity 1: begin the next pass now
	cutover atomic.Bool   // the other cell was told to answer nobody any more

	// Run's alone:
	ids               []topology.ChannelID // of the channels, when they were last seen
	dirCopied         bool                 // the directory was copied whole …
	dirWrites         uint64               // … when the other cell's had so many writes
	positionsCopiedAt time.Time            // when people's marks were read last …
	positionsToken    string               // … and by what token to ask for those that are new since
	legacySource      bool                 // the other cell knows no CopyNews
	finalPass         bool                 // the other cell answers nobody: its people wait
	backlog           uint64               // events that waited when it was last looked …
	backlogShrankAt   time.Time            // … and when they last became fewer

	mu             sync.Mutex
	lastAwaited    time.Time                           // somebody waited for the copy last
	heads          map[topology.ChannelID]topology.Rev // of the copy
	positionHashes map[topology.UserID]uint64          // sums of the marks that it has of users
	progress       cellapi.CopyProgress
	changed        chan struct{} // closed and renewed with the progress's level and passes
}

func newCopier(t Target, bus router.Bus, row directory.Workspace) *copier {
	return &copier{
		Target: t, bus: bus, place: row.Place(), remote: &sourceClient{transport: t.Web, workspace: row.ID, move: row.Move},
		wake: make(chan struct{}, 1), lastAwaited: time.Now(), heads: map[topology.ChannelID]topology.Rev{}, positionHashes: map[topology.UserID]uint64{}, changed: make(chan struct{}),
	}
}

// maxUrgentChanges is how many changes at most may be missing for a pass to yield to nobody. It then
// takes as long as people would wait for it, if the workspace was closed now.
const maxUrgentChanges = 1000

// Between two passes a copier rests as long as the last one took, and after one that yielded to
// nobody ten times as long, within these bounds.
const (
	minPassDelay = 20 * time.Millisecond
	maxPassDelay = time.Second
	maxBackoff   = 2 * time.Second
	// standbyPassDelay is the rest once nobody has waited for the copy for laterAfter: it is kept for later.
	standbyPassDelay = 5 * time.Second
	standbyAfter     = 20 * time.Second
)

// run passes until ctx ends, or another process fills the copy.
func (c *copier) run(ctx context.Context) {
	var err error
	for c.claim == 0 {
		c.claim, err = c.Directory.ClaimCopy(ctx, c.place)
		if problem.Is(err, problem.Moved) || err != nil && !c.sleep(ctx, maxPassDelay) {
			return
		}
	}
	backoff := minPassDelay
	for {
		began, waited := time.Now(), c.remote.limiter.totalWait()
		p, _ := c.snapshot()
		c.remote.urgent.Store(p.Passes > 0) // until it turns out that much is missing
		level, err := c.pass(ctx)
		if ctx.Err() != nil {
			return
		}
		took := time.Since(began) - (c.remote.limiter.totalWait() - waited)
		c.updateWorkerBacklog(ctx)
		delay := c.delayAfter(took)
		if err != nil {
			c.Log.Warn("a copy of a workspace goes on after a pause", "workspace", c.place.Workspace, "move", c.remote.move, "err", err)
			backoff = min(2*backoff, maxBackoff)
			delay = backoff
		} else {
			backoff = minPassDelay
			c.dropWakeup(level)
		}
		c.updateProgress(func(p *cellapi.CopyProgress) {
			p.Trouble, p.Hopeless = "", problem.Is(err, problem.Unsupported)
			if err != nil {
				p.Trouble = problem.Show(err)
				return
			}
			p.Passes++
			p.Level = max(p.Level, level)
			p.PassUS = took.Microseconds()
		})
		if problem.Is(err, problem.Conflict) || problem.Is(err, problem.Moved) { // not this process's any more
			return
		}
		if !c.sleep(ctx, delay) {
			return
		}
	}
}

// dropWakeup forgets that a pass was asked for, if the fence is next: it would be in its way.
func (c *copier) dropWakeup(level cellapi.CopyLevel) {
	if level != cellapi.CopyClosed {
		return
	}
	select {
	case <-c.wake:
	default:
	}
}

func (c *copier) delayAfter(took time.Duration) time.Duration {
	c.mu.Lock()
	standby := time.Since(c.lastAwaited) > standbyAfter
	c.mu.Unlock()
	switch {
	case standby:
		return standbyPassDelay
	case c.remote.urgent.Load():
		took *= 10
	}
	return max(minPassDelay, min(took, maxPassDelay))
}

// sleep waits, or until it is kicked; false if ctx ended.
func (c *copier) sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.wake:
	case <-ctx.Done():
		return false
	}
	return true
}

func (c *copier) updateProgress(do func(p *cellapi.CopyProgress)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	level, passes := c.progress.Level, c.progress.Passes
	do(&c.progress)
	if c.progress.Level != level || c.progress.Passes != passes {
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

func (c *copier) snapshot() (cellapi.CopyProgress, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.progress, c.changed
}

// await waits until the copy is at a level, or has made so many passes, or ctx ends. Who waits for the
// level alone has the next pass begin at once.
func (c *copier) await(ctx context.Context, level cellapi.CopyLevel, passes int) cellapi.CopyProgress {
	c.cutover.Store(level == cellapi.CopyWhole)
	for {
		p, changed := c.snapshot()
		if p.Level >= level || passes > 0 && p.Passes >= passes {
			return p
		}
		c.mu.Lock()
		c.lastAwaited = time.Now()
		c.mu.Unlock()
		if passes == 0 {
			select {
			case c.wake <- struct{}{}:
			default:
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return p
		}
	}
}

// pass copies what is new, of everything, and says how far that brought the copy.
func (c *copier) pass(ctx context.Context) (cellapi.CopyLevel, error) {
	if c.cutover.Load() {
		c.Own.Pacer.Hush()
		defer c.Own.Pacer.Hush() // all people come next
	}
	row, source, heads, err := c.fetchState(ctx)
	if err != nil {
		return 0, err
	}
	if err := c.copyTokenRevocation(ctx, row, source); err != nil {
		return 0, err
	}
	p, _ := c.snapshot()
	c.finalPass = source.Move == c.remote.move && source.State == string(directory.StateFenced)
	c.remote.urgent.Store(c.finalPass || c.remote.urgent.Load())
	if c.directoryStale(source) {
		if err := c.copyDirectory(ctx, source.Tables); err != nil {
			return 0, err
		}
		c.dirCopied, c.dirWrites = true, source.Writes
	}
	closed := c.directoryClosed(source)
	both, work := errgroup.WithContext(ctx)
	both.Go(func() error { return c.copyChannels(work, heads) })
	if !heads.positionsFinal {
		both.Go(func() error { return c.maybeCopyPositions(work, closed || c.finalPass) })
	}
	if err := both.Wait(); err != nil {
		return 0, err
	}
	switch {
	case p.Level >= cellapi.CopyClosed || closed:
		if heads.final && c.finalPass { // the other cell said so before the marks were read (M4)
			return cellapi.CopyWhole, nil
		}
		return cellapi.CopyClosed, c.prefetch(ctx, source.Online) // M3
	default:
		return cellapi.CopyOnce, nil
	}
}

// prefetch prepares for those who come with the workspace.
func (c *copier) prefetch(ctx context.Context, online []topology.UserID) error {
	if len(online) == 0 {
		return nil
	}
	if _, err := c.Directory.Foresee(ctx, c.place, online); err != nil {
		c.Log.Info("people who come with a workspace will be asked for one by one", "workspace", c.place.Workspace, "err", err)
	}
	// Gateways of this process find by now what they ask for.
	c.bus.Publish(router.ArrivalsTopic, router.Arrivals{Place: c.place, Users: online}.Encode())
	heads, err := c.fetchHeads(ctx)
	if err != nil {
		return err
	}
	return c.copyChannels(ctx, heads) // people wait for what is left, and something was said meanwhile
}

// fetchState gives the copy's row, if it still is one, how the other cell stands, and where its channels are:
// all at once, for that cell may be far away, and people wait for the last pass.
func (c *copier) fetchState(ctx context.Context) (row directory.Workspace, source cellapi.CopySource, heads sourceHeads, err error) {
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		row, err = c.Directory.Directory.Workspace(gctx, c.place.Workspace)
		if err == nil && (row.State != directory.StateCopy || row.Place() != c.place) { // another process was told
			return problem.New(problem.Moved, "the workspace is a copy no more")
		}
		return err
	})
	g.Go(func() (err error) {
		source, _, err = get[cellapi.CopySource](gctx, c.remote, cellapi.CopyState, url.Values{})
		return err
	})
	g.Go(func() (err error) {
		heads, err = c.fetchHeads(gctx)
		return err
	})
	final := false
	if c.cutover.Load() && !failpoint.Mutant(failpoint.LeaveMarks) {
		g.Go(func() (err error) {
			final, err = c.copyPositions(gctx)
			return err
		})
	}
	err = g.Wait() // before the results are read
	heads.positionsFinal = final
	return row, source, heads, err
}

// directoryStale reports whether something was written to the other cell's directory since it was copied.
func (c *copier) directoryStale(source cellapi.CopySource) bool {
	return !c.dirCopied || c.dirWrites != source.Writes && !failpoint.Mutant(failpoint.LeaveRows)
}

// directoryClosed reports whether nothing new comes into the other cell's directory.
func (c *copier) directoryClosed(source cellapi.CopySource) bool {
	return source.Move == c.remote.move && !source.Pending &&
		(source.State == string(directory.StateClosing) || source.State == string(directory.StateFenced))
}

// copyTokenRevocation ends the tokens of the workspace's tools here that the other cell has ended.
func (c *copier) copyTokenRevocation(ctx context.Context, row directory.Workspace, source cellapi.CopySource) error {
	if source.ToolsSince <= row.ToolsSince {
		return nil
	}
	return c.Directory.SignOutTools(ctx, c.place, time.UnixMicro(source.ToolsSince))
}

// workerStallTimeout is how long workers may handle nothing before they are taken for absent.
const workerStallTimeout = 30 * time.Second

// updateWorkerBacklog notes how much has still to be derived from what was copied: the workspace should not
// be opened before people can find what they have said.
func (c *copier) updateWorkerBacklog(ctx context.Context) {
	if c.Waiting == nil || c.finalPass {
		return
	}
	n, err := c.Waiting(ctx)
	if err != nil { // chat doesn't wait for the event log either
		n = 0
	}
	if n < c.backlog || c.backlogShrankAt.IsZero() {
		c.backlogShrankAt = time.Now()
	}
	c.backlog = n
	if time.Since(c.backlogShrankAt) > workerStallTimeout {
		n = 0
	}
	c.updateProgress(func(p *cellapi.CopyProgress) { p.Waiting = int64(min(n, 1<<62)) })
}

// copyDirectory makes the copy's directory the same.
func (c *copier) copyDirectory(ctx context.Context, tables []string) error {
	known := map[string]bool{}
	for _, t := range directory.CopiedTables() {
		known[t] = true
	}
	for _, t := range tables {
		if !known[t] {
			return problem.New(problem.Unsupported, "the other cell has %s of the workspace, which this one's build does not know: upgrade it first", t)
		}
		if err := c.copyTable(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) copyTable(ctx context.Context, name string) error {
	query := url.Values{"table": {name}}
	for {
		rows, size, err := get[directory.TablePage](ctx, c.remote, cellapi.CopyRows, query)
		if err != nil {
			return err
		}
		changed, err := c.Directory.PutTable(ctx, c.place, c.claim, rows)
		if err != nil {
			return err
		}
		c.updateProgress(func(p *cellapi.CopyProgress) { p.Rows += int64(changed); p.Bytes += size })
		last, err := rows.Last()
		if err != nil || !rows.More || last == nil {
			return err
		}
		after, err := json.Marshal(last)
		if err != nil {
			return err
		}
		query.Set("after", string(after))
	}
}

// Limits of what is under way at once: bundles of channels that are asked for together, and
// channels of one bundle that are committed side by side.
const (
	batchConcurrency = 4
	batchChannels    = 256
	batchChanges     = 8192
	adoptConcurrency = 32
	adoptChanges     = 1024 // of a channel; while people are there, whose posts wait meanwhile:
	adoptChangesBusy = 256
	adoptBytes       = 2 << 20
)

// copyChannels copies what the copy lacks of channels that are there.
func (c *copier) copyChannels(ctx context.Context, src sourceHeads) error {
	if err := c.loadLocalHeads(ctx, src.heads); err != nil {
		return err
	}
	for _, r := range src.chunks {
		if err := c.commit(ctx, r); err != nil {
			return err
		}
	}
	behind := c.missingRanges(src.heads)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(batchConcurrency)
	for len(behind) > 0 {
		n, changes := 0, topology.Rev(0)
		for n < min(len(behind), batchChannels) && (n == 0 || changes < batchChanges) {
			changes += behind[n].UpTo - behind[n].After
			n++
		}
		batch := behind[:n]
		behind = behind[n:]
		g.Go(func() error { return c.copyBatch(ctx, batch) })
	}
	return g.Wait()
}

// loadLocalHeads learns where the copy's channels are that this copier has not written to yet.
func (c *copier) loadLocalHeads(ctx context.Context, heads []cellapi.CopyHead) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(adoptConcurrency)
	for _, h := range heads {
		if _, known := c.localHead(h.Channel); !known && h.Rev > 0 {
			g.Go(func() error { return c.adopt(ctx, h.Channel, nil) })
		}
	}
	return g.Wait()
}

// localHead is where a channel of the copy is.
func (c *copier) localHead(ch topology.ChannelID) (rev topology.Rev, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rev, known = c.heads[ch]
	return rev, known
}

// missingRanges is what the copy lacks of each channel.
func (c *copier) missingRanges(heads []cellapi.CopyHead) (behind []cellapi.CopyRange) {
	var missing int64
	for _, h := range heads {
		if at, _ := c.localHead(h.Channel); h.Rev > at {
			behind = append(behind, cellapi.CopyRange{Channel: h.Channel, After: at, UpTo: h.Rev})
			missing += int64(h.Rev - at) //nolint:gosec // far below 2^63
		}
	}
	if missing > maxUrgentChanges && !c.finalPass { // the first pass, or operators had the copy pause
		c.remote.urgent.Store(false)
	}
	c.updateProgress(func(p *cellapi.CopyProgress) { p.Channels, p.Behind = int64(len(heads)), missing })
	return behind
}

// copyBatch copies ranges: the next answer is on its way while one is committed.
func (c *copier) copyBatch(ctx context.Context, ranges []cellapi.CopyRange) error {
	g, ctx := errgroup.WithContext(ctx)
	chunks := make(chan changeChunk, 1)
	g.Go(func() error {
		defer close(chunks)
		return c.fetch(ctx, ranges, chunks)
	})
	g.Go(func() error {
		for r := range chunks {
			if err := c.commit(ctx, r); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

func (c *copier) fetch(ctx context.Context, ranges []cellapi.CopyRange, chunks chan<- changeChunk) error {
	for len(ranges) > 0 {
		requested := slices.Clone(ranges)
		err := c.remote.changes(ctx, requested, func(byRange [][]change.Change, size int) error {
			c.updateProgress(func(p *cellapi.CopyProgress) { p.Bytes += int64(size) })
			r := changeChunk{requested, byRange}
			for i, cs := range byRange {
				if len(cs) > 0 {
					ranges[i].After = cs[len(cs)-1].Rev
				}
			}
			select {
			case chunks <- r:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		if err != nil {
			return err
		}
		ranges = slices.DeleteFunc(ranges, func(r cellapi.CopyRange) bool { return r.After >= r.UpTo })
	}
	return nil
}

func (c *copier) commit(ctx context.Context, r changeChunk) error {
	g, ctx := errgroup.WithContext(ctx)
	if c.finalPass { // each is little, and people wait for all
		g.SetLimit(batchChannels)
	} else {
		g.SetLimit(adoptConcurrency)
	}
	limit := adoptChanges
	if !c.Own.Pacer.Alone() {
		limit = adoptChangesBusy
	}
	for i, cs := range r.byRange {
		if len(cs) == 0 {
			continue
		}
		g.Go(func() error {
			for len(cs) > 0 {
				n, bytes := 0, 0
				for n < min(len(cs), limit) && (n == 0 || bytes < adoptBytes) {
					bytes += len(cs[n].Text)
					n++
				}
				if err := c.adopt(ctx, r.ranges[i].Channel, cs[:n]); err != nil {
					return err
				}
				cs = cs[n:]
			}
			return nil
		})
	}
	return g.Wait()
}

// adopt commits changes of a channel, and notes its head.
func (c *copier) adopt(ctx context.Context, ch topology.ChannelID, cs []change.Change) error {
	h, err := c.Channels.Adopt(ctx, channel.Copied{Channel: topology.ChannelRef{Place: c.place, Channel: ch}, Changes: cs, Urgent: c.remote.urgent.Load()})
	if err != nil {
		return err
	}
	c.updateProgress(func(p *cellapi.CopyProgress) {
		c.heads[ch] = max(c.heads[ch], h.Rev)
		p.Changes += int64(len(cs))
		p.Behind = max(p.Behind-int64(len(cs)), 0)
	})
	return nil
}
