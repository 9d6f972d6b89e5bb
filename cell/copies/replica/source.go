package replica

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/files"
	"parley/cell/job/pace"
	"parley/cell/store/history"
	"parley/cell/store/msglog"
	"parley/cell/store/presence"
	"parley/cell/store/readstate"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Request and response size limits.
const (
	headsPage       = 1000
	rowsPage        = 1000
	positionsPage   = 1000
	maxOnlineUsers  = 10_000
	maxRequestBytes = 1 << 20
	maxRanges       = 4096
)

// Channels provides the current heads of channels and, for a fenced workspace, their final heads.
// See channel.Server.
type Channels interface {
	Heads(ctx context.Context, chs []topology.ChannelRef) ([]channel.Head, error)
	Shut(ctx context.Context, chs []topology.ChannelRef) ([]channel.Head, error)
	Changed(ctx context.Context, q channel.ChangedQuery) ([]channel.ShardChanges, error)
	// Recent returns the changes after a rev if they are in memory.
	Recent(ch topology.ChannelRef, after topology.Rev, limit int) []channel.Event
}

// Source serves a workspace's data to the target cell of a move, to its standby and to backups.
type Source struct {
	Directory *directory.Cache
	Channels  Channels
	Log       msglog.Store
	History   history.Store
	Marks     readstate.Store
	Readers   *Readers        // tracks changed read positions; nil if tracking is not available
	Feeds     readstate.Feeds // replaces Readers if several processes write to Marks; may be nil
	Presence  presence.Store
	Files     *files.Service // nil means no file storage
	Pacer     *pace.Pacer
	Admission *admission.Controller // nil means that the process is never overloaded
	// JournalClaim, if set, returns the checkpoint header of a journal response to a standby's cell.
	JournalClaim func(context.Context, topology.CellID) (string, error)

	// FlushReadState, if set, reports whether the row's standby has all read state that was written before the call.
	FlushReadState func(context.Context, directory.Workspace) bool

	historyReaders readerCache
	localOnce      sync.Once
	local          *http.ServeMux // serves BackupClient
}

// Register adds the source's handlers to mux.
func (s *Source) Register(mux *http.ServeMux) {
	log, marks := "POST "+cellapi.PathCopy("{id}", cellapi.CopyLog), "GET "+cellapi.PathCopy("{id}", cellapi.CopyMarks)
	mux.HandleFunc("POST "+cellapi.PathCopy("{id}", cellapi.CopyChanged), s.streamHandler(s.streamChanged))
	mux.HandleFunc("GET "+cellapi.PathCopy("{id}", cellapi.CopyBlob), s.blob)
	mux.HandleFunc("GET "+cellapi.PathCopy("{id}", cellapi.CopyTables), s.streamHandler(s.streamTables))
	mux.HandleFunc("POST "+cellapi.PathCopy("{id}", cellapi.CopyJournal), s.journalHandler(s.startJournal))
	mux.HandleFunc("GET "+cellapi.PathCopy("{id}", cellapi.CopyJournal), s.journalHandler(s.readJournal))
	mux.HandleFunc("POST "+cellapi.PathCopy("{id}", cellapi.CopyRewind), s.journalHandler(s.readJournal))
	mux.HandleFunc("POST "+cellapi.PathCopy("{id}", cellapi.CopySlow), s.slowPosts)
	streaming := map[string]http.HandlerFunc{log: s.streamHandler(s.streamChanges), marks: s.streamHandler(s.streamPositions)}
	for part, handler := range map[string]func(ctx context.Context, row grant, r *http.Request) ([]byte, error){
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyState): s.state,
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyRows):  s.rows,
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyHeads): s.heads,
		log:   s.changes,
		marks: s.positions,
		"POST " + cellapi.PathCopy("{id}", cellapi.CopyDigests):    s.digests,
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyChangedRows): s.changedRows,
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyRecords):     s.records,
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyEstimate):    s.estimate,
		"GET " + cellapi.PathCopy("{id}", cellapi.CopyStamps):      s.stamps,
	} {
		mux.HandleFunc(part, func(w http.ResponseWriter, r *http.Request) {
			if do := streaming[part]; do != nil && r.URL.Query().Has(cellapi.CopyPieces) {
				do(w, r)
				return
			}
			body, err := s.serve(r, handler)
			writeBody(w, body, err)
		})
	}
}

// writeBody responds with err, or else with body and its digest.
func writeBody(w http.ResponseWriter, body []byte, err error) {
	if err != nil {
		problem.Write(w, err)
		return
	}
	sum := sha256.Sum256(body)
	w.Header().Set(cellapi.HeaderDigest, hex.EncodeToString(sum[:]))
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // fails only if the client has disconnected
}

func (s *Source) serve(r *http.Request, handler func(context.Context, grant, *http.Request) ([]byte, error)) ([]byte, error) {
	row, err := s.authorize(r)
	if err != nil {
		return nil, err
	}
	done, err := s.throttle(row, r)
	if err != nil {
		return nil, err
	}
	defer done()
	return handler(r.Context(), row, r)
}

// throttle waits for a background time slice, so that copying does not delay user requests.
func (s *Source) throttle(row grant, r *http.Request) (done func(), err error) {
	if row.State == directory.StateFenced || isUrgent(r) { // users are waiting for cutover, or the request is small
		return func() {}, nil
	}
	if row.reader == standbyReader {
		s.Pacer.WaitForResumption(r.Context())
	}
	kind := pace.Import
	if row.reader == moveReader && s.Admission.ReserveForCopy() {
		kind = pace.Copy // the workspaces that overload the process yield instead
	}
	done, err = s.Pacer.Acquire(r.Context(), kind)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "the cell is busy serving users; try again")
	}
	return done, nil
}

func isUrgent(r *http.Request) bool { return r.URL.Query().Has(cellapi.CopyUrgent) }

func (s *Source) state(ctx context.Context, row grant, _ *http.Request) ([]byte, error) {
	pending, err := s.Directory.OutboxOfPlace(ctx, row.Place())
	if err != nil {
		return nil, err
	}
	writes, err := s.Directory.Writes(ctx, row.ID)
	if err != nil {
		return nil, err
	}
	out := cellapi.CopySource{
		State: string(row.State), Move: row.Move, Pending: pending, Tables: directory.CopiedTables(), Writes: writes, ToolsSince: row.ToolsSince,
		Format: row.format(), Epoch: row.Epoch, Generation: row.Generation, Timeline: row.Timeline, Slug: row.Slug, Name: row.Name,
		JournalTables: directory.JournalTables(), BaseEpoch: row.Copied.Epoch, BaseWrites: row.Copied.Writes,
	}
	if row.State == directory.StateClosing && row.reader == moveReader {
		online, err := s.Presence.Present(ctx, row.Place(), maxOnlineUsers)
		if err != nil { // the target cell then loads users on demand
			online = nil
		}
		out.Online = slices.Collect(maps.Keys(online))
	}
	return json.Marshal(out)
}

func (s *Source) rows(ctx context.Context, row grant, r *http.Request) ([]byte, error) {
	var after []any
	if err := decode([]byte(r.URL.Query().Get("after")), &after); err != nil {
		return nil, problem.Field("after", "is not a valid row key: %v", err)
	}
	rows, err := s.Directory.Table(ctx, row.Place(), r.URL.Query().Get("table"), after, rowsPage)
	if err != nil {
		return nil, err
	}
	return json.Marshal(rows)
}

func (s *Source) changedRows(ctx context.Context, row grant, r *http.Request) ([]byte, error) {
	var after directory.RowCursor
	if err := decode([]byte(r.URL.Query().Get("after")), &after); err != nil {
		return nil, problem.Field("after", "is not a valid cursor: %v", err)
	}
	upTo, err := strconv.ParseUint(r.URL.Query().Get("up_to"), 10, 64)
	if err != nil {
		return nil, problem.Field("up_to", "must be a value of the write counter")
	}
	changes, err := s.Directory.ChangedRows(ctx, row.Place(), after, upTo, rowsPage)
	if err != nil {
		return nil, err
	}
	return json.Marshal(changes)
}

func (s *Source) heads(ctx context.Context, row grant, r *http.Request) ([]byte, error) {
	out, err := s.headsPage(ctx, row, r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(out)
}

func (s *Source) headsPage(ctx context.Context, row grant, r *http.Request) (out cellapi.CopyHeadsPage, err error) {
	ids, err := s.Directory.ChannelIDs(ctx, row.Place(), topology.ChannelID(r.URL.Query().Get("after")), headsPage)
	if err != nil {
		return out, err
	}
	out = cellapi.CopyHeadsPage{More: len(ids) == headsPage, Final: row.final()}
	refs := make([]topology.ChannelRef, len(ids))
	for i, id := range ids {
		refs[i] = topology.ChannelRef{Place: row.Place(), Channel: id}
	}
	loadRevs := s.checkpointRevs
	switch {
	case out.Final:
		loadRevs = s.serverRevs(s.Channels.Shut)
	case isUrgent(r), row.State == directory.StateMoved:
		loadRevs = s.serverRevs(s.Channels.Heads)
	}
	revs, err := loadRevs(ctx, refs)
	if err != nil {
		return out, err
	}
	for i, rev := range revs {
		out.Heads = append(out.Heads, cellapi.CopyHead{Channel: ids[i], Rev: rev})
	}
	return out, nil
}

// readConcurrency limits concurrent reads from one store.
const readConcurrency = 32

// serverRevs adapts a channel server call to return only the head revs.
func (s *Source) serverRevs(heads func(context.Context, []topology.ChannelRef) ([]channel.Head, error)) func(context.Context, []topology.ChannelRef) ([]topology.Rev, error) {
	return func(ctx context.Context, refs []topology.ChannelRef) ([]topology.Rev, error) {
		hs, err := heads(ctx, refs)
		revs := make([]topology.Rev, len(hs))
		for i, h := range hs {
			revs[i] = h.Rev
		}
		return revs, err
	}
}

// checkpointRevs returns each channel's stored history checkpoint. Changes up to it are confirmed
// (M1), and it lags the head by a few seconds.
func (s *Source) checkpointRevs(ctx context.Context, refs []topology.ChannelRef) ([]topology.Rev, error) {
	revs := make([]topology.Rev, len(refs))
	return revs, forEachParallel(ctx, len(refs), func(ctx context.Context, i int) error {
		m, err := s.History.Mark(ctx, refs[i])
		revs[i] = m.Applied
		return err
	})
}

// forEachParallel calls do for each index below n on a pool of at most readConcurrency goroutines.
// With one goroutine per call, each would have to grow its stack for the store's deep call chain.
func forEachParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range min(n, readConcurrency) {
		g.Go(func() error {
			for {
				i := int(next.Add(1)) - 1
				if i >= n {
					return nil
				}
				if err := do(ctx, i); err != nil {
					return err
				}
			}
		})
	}
	return g.Wait()
}
