package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/job/pace"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// WriterConfig configures a Writer.
type WriterConfig struct {
	Location   *Location
	Recipients Recipients
	Now        func() time.Time // nil selects time.Now
	Pacer      *pace.Pacer      // paces compression; may be nil
	Progress   func(Progress)   // may be nil
	// Continuous is for a writer that runs repeatedly. It writes no point if nothing has changed,
	// postpones an expensive scan of read positions, and keeps the index entry of a failed base,
	// which shows readers that earlier epochs have ended. Its caller must verify the chain.
	Continuous bool
}

// Progress describes a backup that is being written.
type Progress struct {
	Phase        string
	Totals       Totals
	ChangesTotal int64 // the changes found so far, including those in Totals
}

// Source is a workspace that is ready to be read.
type Source struct {
	client    *replica.Client
	state     cellapi.CopySource
	workspace Workspace
}

// OpenSource pins the current epoch of the workspace that client reads. w provides the ID and the
// placement; its other fields are taken from the cell.
func OpenSource(ctx context.Context, client *replica.Client, w Workspace) (Source, error) {
	state, err := client.State(ctx)
	if err != nil {
		return Source{}, err
	}
	if state.Format > cellapi.CopyFormat {
		return Source{}, problem.New(problem.Unsupported, "the cell runs a newer release, whose data this release would not back up completely; upgrade Parley on this machine")
	}
	w.Slug, w.Name, w.Epoch, w.Timeline = state.Slug, state.Name, state.Epoch, state.Timeline
	return Source{client, state, w}, nil
}

// Result is the outcome of a backup.
type Result struct {
	Point  Point  `json:"point"`  // zero if nothing was written
	Totals Totals `json:"totals"` // of the segments that were written
	// ReusedBytes is the stored size of the files that a base has taken over from an earlier chain.
	ReusedBytes int64 `json:"reused_bytes,omitempty"`
	// Warning is set if the point is complete, but the next backup cannot build on it.
	Warning string `json:"warning,omitempty"`
	// Postponed means that read positions and per-user records were left for a later point.
	Postponed bool `json:"-"`
}

// Writer adds restore points to one chain. It is not safe for concurrent use.
type Writer struct {
	WriterConfig
	chain   Chain      // without points; zero before the first attempt
	state   chainState // zero until the chain has a base
	cursors cursors
	force   bool // write the next point even if nothing has changed
	// described is the workspace as the previous Write saw it; zero before the first.
	described Workspace
}

// cursors let a writer ask only for what has changed.
type cursors struct {
	tokens

	hashes   userHashes // nil until all users have been read
	usersDue time.Time  // no scan of users starts before this time
}

// NewWriter returns a writer that starts a chain, unless Resume finds one to continue.
func NewWriter(c WriterConfig) *Writer {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Progress == nil {
		c.Progress = func(Progress) {}
	}
	return &Writer{WriterConfig: c}
}

// Last returns the point that the next one builds on. It returns false if the next one is a base.
func (w *Writer) Last() (Point, bool) { return w.chain.point(w.state.Last.Point) }

// Resume looks for the newest chain that the writer can continue. If there is none, it returns the
// reason. It writes nothing.
func (w *Writer) Resume(ctx context.Context, src Source) (whyNot string, err error) {
	chains, _, err := w.Location.index(ctx, src.workspace.ID)
	if err != nil {
		return "", err
	}
	whyNot = "the location has no backup of the workspace"
	for _, c := range slices.Backward(chains) {
		if c.Epoch != src.workspace.Epoch {
			whyNot = "the workspace has moved, failed over or been restored since the last backup"
			continue
		}
		state, err := w.Location.state(ctx, c.path())
		switch {
		case problem.Is(err, problem.NotFound): // its base is unfinished
			continue
		case err != nil:
		case state.Recipients != w.Recipients.fingerprint:
			if whyNot = "the existing backups are encrypted to other keys"; w.Continuous { // that chain has ended the earlier ones
				return whyNot, nil
			}
			continue
		case state.Base == "":
			return "the last backup has the format of an earlier release", nil
		case state.DataFormat != src.state.Format:
			return "the cell has been upgraded to another data format", nil
		case !w.Continuous:
			err = w.verify(ctx, c.path(), state)
		}
		if IsDamaged(err) {
			return problem.Show(err), nil
		}
		if err == nil {
			w.continueChain(c, state)
		}
		return "", err
	}
	return whyNot, nil
}

// continueChain makes the next point an increment. A continuous writer starts with a full listing, whose hashes keep the
// unchanged users out of its later points.
func (w *Writer) continueChain(c Chain, state chainState) {
	if w.Continuous {
		state.Tokens = tokens{}
	}
	w.chain, w.state, w.cursors.tokens = c, state, state.Tokens
}

// resumeReadBytes limits the segments that Resume reads.
const resumeReadBytes = 64 << 20

// verify checks a chain's manifests, the sizes of its segments, and the checksums of the newest ones.
func (w *Writer) verify(ctx context.Context, path chainPath, state chainState) error {
	_, segments, err := w.Location.checkListed(ctx, path, state.Last.Point, inventory{})
	if err != nil {
		return err
	}
	n := 0
	for bytes := int64(0); n < len(segments) && bytes+segments[n].Bytes <= resumeReadBytes; n++ {
		bytes += segments[n].Bytes
	}
	_, err = w.Location.checkSegments(ctx, path, segments[:n])
	return err
}

// ErrNeedsBase means that the directory's journal no longer reaches back to the chain's last point, or
// that the cell's epoch or data format has changed. The caller must start a chain with a new Writer.
var ErrNeedsBase = errors.New("the chain cannot be continued")

// Write adds a restore point. After an error there is no new point, and the writer can be used again.
func (w *Writer) Write(ctx context.Context, src Source) (_ Result, err error) {
	parent, increment := w.Last()
	var earlier []Chain
	switch {
	case increment && (w.chain.Epoch != src.workspace.Epoch || w.state.DataFormat != src.state.Format):
		return Result{}, ErrNeedsBase
	case !increment:
		if earlier, err = w.startChain(ctx, src.workspace); err != nil {
			return Result{}, err
		}
	}
	c := w.newCapture(src)
	defer func() {
		if err != nil {
			w.discard(ctx, c)
		}
	}()
	if increment {
		c.seq = parent.Seq + 1
		err = c.increment(ctx)
	} else {
		c.earlier = earlier
		err = c.base(ctx)
	}
	switch {
	case increment && directory.IsJournalGap(err):
		return Result{}, ErrNeedsBase
	case err != nil:
		return Result{}, err
	case increment && w.Continuous && c.records == 0 && !w.force && !w.describesAnew(src):
		w.keep(c)
		return Result{Postponed: c.postponed}, nil
	}
	return w.commit(ctx, c)
}

// describesAnew reports whether src has other settings than the last point. The previous Write may have read the journal
// record of that change after its Source was opened.
func (w *Writer) describesAnew(src Source) bool {
	return w.described.ID != "" && !reflect.DeepEqual(w.described, src.workspace)
}

// startChain adds the writer's chain to the index, and returns the workspace's other chains.
func (w *Writer) startChain(ctx context.Context, ws Workspace) ([]Chain, error) {
	chains, _, err := w.Location.index(ctx, ws.ID)
	if err != nil {
		return nil, err
	}
	if w.Continuous && w.chain.Epoch == ws.Epoch && hasChain(chains, w.chain.ID) { // a retry
		return slices.DeleteFunc(chains, func(c Chain) bool { return c.ID == w.chain.ID }), nil
	}
	// The new chain must be the last of its epoch, even if another writer's clock is ahead.
	started := w.Now().Truncate(time.Microsecond)
	for _, c := range chains {
		if c.Epoch == ws.Epoch && !started.After(c.Started) {
			started = c.Started.Add(time.Microsecond)
		}
	}
	w.chain, _ = parseChain(ws.ID, newName(uint64(ws.Epoch), started))
	return chains, w.Location.put(ctx, w.chain.path().index(), nil)
}

func (w *Writer) newCapture(src Source) *capture {
	state := w.state
	state.Heads = map[topology.ChannelID]topology.Rev{}
	maps.Copy(state.Heads, w.state.Heads)
	state.Recipients, state.DataFormat = w.Recipients.fingerprint, src.state.Format
	return &capture{
		WriterConfig: w.WriterConfig, Source: src, next: state, cursors: w.cursors, newHashes: userHashes{}, chunks: map[chunkID]bool{},
		out: segmentWriter{
			location: w.Location, path: w.chain.path(), recipients: w.Recipients, pacer: w.Pacer, prefix: randomID() + randomID(), pending: map[Section][]byte{},
		},
	}
}

// commit writes the remaining segments, then the manifest, and then the state.
func (w *Writer) commit(ctx context.Context, c *capture) (Result, error) {
	if err := c.out.flushAll(ctx); err != nil {
		return Result{}, err
	}
	point, _ := w.chain.point(newName(c.seq, c.asOf))
	totals := c.reuse.totals
	totals.add(c.out.totals)
	object, err := Manifest{
		DataFormat: c.next.DataFormat, Workspace: c.workspace, Chain: point.Chain, Point: point.ID, Time: point.Time.UnixMicro(),
		Parent: w.state.Last, Start: c.start, Segments: slices.Concat(c.reuse.segments, c.out.segments), Totals: totals,
	}.seal(w.Recipients)
	if err != nil {
		return Result{}, err
	}
	c.manifestKey = point.path().point(point.ID)
	if err := w.Location.put(ctx, c.manifestKey, object); err != nil {
		return Result{}, err
	}
	if err := c.confirmReuse(ctx); err != nil {
		return Result{}, err
	}
	c.next.Base, c.next.Last = cmp.Or(c.next.Base, point.ID), Link{point.ID, checksum(object)}
	c.next.Objects += totals.Segments + 1
	c.next.Bytes += totals.Bytes + int64(len(object))
	c.next.LostChunks += c.out.totals.LostChunks
	w.keep(c)
	result := Result{Point: point, Totals: c.out.totals, ReusedBytes: c.reuse.totals.Bytes, Postponed: c.postponed}
	if err := w.Location.putState(ctx, point.path(), w.state); err != nil {
		result.Warning = "the next backup may repeat this one's data: " + problem.Show(err)
	}
	return result, nil
}

// keep advances the writer to what c has read.
func (w *Writer) keep(c *capture) {
	w.state, w.cursors, w.force, w.described = c.next, c.cursors, false, c.workspace
	if c.readUsers {
		if w.cursors.hashes == nil {
			w.cursors.hashes = userHashes{}
		}
		maps.Copy(w.cursors.hashes, c.newHashes)
	}
	if len(w.cursors.hashes) > 0 { // otherwise the cell has listed nothing, and the stored sum still applies
		w.state.UsersSum = w.cursors.hashes.sum()
	}
	if !w.Continuous {
		w.state.Tokens = w.cursors.tokens
	}
}

// cleanupTimeout limits the removal of a failed backup's objects.
const cleanupTimeout = 20 * time.Second

// discard removes the objects of a failed backup. Those that remain are removed with their chain.
func (w *Writer) discard(ctx context.Context, c *capture) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	// A write that timed out may have succeeded. Such a manifest must not lose its segments.
	if c.manifestKey != "" && w.Location.remove(ctx, c.manifestKey) != nil {
		return
	}
	var keys []string
	for _, s := range c.out.segments {
		keys = append(keys, w.chain.path().segment(s))
	}
	if w.Location.remove(ctx, keys...) == nil && c.seq == 0 && !w.Continuous {
		_ = w.Location.remove(ctx, w.chain.path().index()) // a chain without points is ignored
	}
}

// Pending returns the number of changes in channels that the next point would hold. It writes nothing.
func (w *Writer) Pending(ctx context.Context, src Source) (int64, error) {
	heads, _, err := src.client.Heads(ctx, w.cursors.Heads)
	_, n := missingRanges(w.state.Heads, heads)
	return n, err
}
