package replica

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"math"
	"net/http"

	"parley/cell/directory"
	"parley/cell/msglog"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Changes are sent as the log has them, one range after the other. Each is preceded by its range's
// number, from 0, and its length. Up to a confirmed head they stay as they are (M1).

// Limits of a piece of changes.
const (
	logPage          = 256     // rows read at a time
	chunkBytes       = 4 << 20 // or less, while people are there, whose posts wait meanwhile:
	chunkBytesBusy   = 6 << 10
	chunkBytesRemote = 8 * chunkBytesBusy // the same, from a store on other machines: that takes about as long for little
	// deltaBytes is what comes with the heads of a workspace that is used: more is asked for with less hurry.
	deltaBytes = 512 << 10
	// estimatedChangeBytes is what most changes take at most, in bytes.
	estimatedChangeBytes = 256
)

// changes is one piece: all that an older cell takes at once, or one that is to copy slowly.
func (s *Source) changes(ctx context.Context, row directory.Workspace, r *http.Request) ([]byte, error) {
	l, err := s.newLogReader(row, r)
	if err != nil {
		return nil, err
	}
	return l.nextChunk(ctx)
}

// streamChanges sends changes as long as there are any, so that the way to a cell far away costs its time
// once. Between two pieces it yields to people.
func (s *Source) streamChanges(out *chunkWriter, row directory.Workspace, r *http.Request) error {
	l, err := s.newLogReader(row, r)
	if err != nil {
		return err
	}
	return s.send(out, l, row, r, math.MaxInt)
}

// streamDelta says where channels are, and sends what follows on what the other cell has of them.
func (s *Source) streamDelta(out *chunkWriter, row directory.Workspace, r *http.Request) error {
	l, page, err := s.newDeltaReader(row, r)
	if err != nil {
		return err
	}
	limit := deltaBytes
	if l.fenced {
		limit = chunkBytes
	}
	if err := out.send(page); err != nil {
		return err
	}
	return s.send(out, l, row, r, limit)
}

func (s *Source) newDeltaReader(row directory.Workspace, r *http.Request) (l *logReader, page []byte, err error) {
	l, err = s.newLogReader(row, r)
	if err != nil {
		return nil, nil, err
	}
	have := make(map[topology.ChannelID]topology.Rev, len(l.ranges))
	for _, known := range l.ranges {
		have[known.Channel] = known.After
	}
	heads, err := s.headsPage(r.Context(), row, r)
	if err != nil {
		return nil, nil, err
	}
	l.ranges = make([]cellapi.CopyRange, len(heads.Heads))
	for i, h := range heads.Heads {
		l.ranges[i] = cellapi.CopyRange{Channel: h.Channel, After: min(have[h.Channel], h.Rev), UpTo: h.Rev}
	}
	page, err = json.Marshal(heads)
	return l, page, err
}

// send sends so many bytes of changes, or all.
func (s *Source) send(out *chunkWriter, l *logReader, row directory.Workspace, r *http.Request, limit int) error {
	for sent := 0; !l.done() && sent < limit; {
		err := s.sendChunk(out, row, r, func() ([]byte, error) {
			b, err := l.nextChunk(r.Context())
			sent += len(b)
			return b, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// logReader reads ranges of changes, piece after piece.
type logReader struct {
	*Source
	place  topology.Place
	fenced bool // people wait
	urgent bool // it is mostly in memory

	ranges  []cellapi.CopyRange // with what is left of each
	current int                 // the first of which something is
	pages   [][]msglog.Row      // what was read of it and of those after it, and not sent yet
}

func (s *Source) newLogReader(row directory.Workspace, r *http.Request) (*logReader, error) {
	ranges, err := parseRanges(r)
	return &logReader{Source: s, place: row.Place(), fenced: row.State == directory.StateFenced, urgent: isUrgent(r), ranges: ranges}, err
}

func parseRanges(r *http.Request) (ranges []cellapi.CopyRange, err error) {
	d := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxRequestBytes))
	if err := d.Decode(&ranges); err != nil || len(ranges) > maxRanges {
		return nil, problem.Field("body", "must be a list of at most %d ranges of changes", maxRanges)
	}
	return ranges, nil
}

// done reports whether nothing is left.
func (l *logReader) done() bool { return l.current == len(l.ranges) }

// nextChunk is the next changes, as many as people can spare the time for.
func (l *logReader) nextChunk(ctx context.Context) ([]byte, error) {
	limit := l.chunkLimit()
	out := make([]byte, 0, min(limit, l.estimateRemaining())+estimatedChangeBytes)
	for !l.done() && len(out) < limit {
		if len(l.pages) == 0 {
			pages, err := l.firstPages(ctx, readBatch(l.ranges[l.current:]))
			if err != nil {
				return nil, err
			}
			l.pages = pages
		}
		want, rows := &l.ranges[l.current], l.pages[0]
		sent := 0
		for ; sent < len(rows) && len(out) < limit; sent++ {
			row := rows[sent]
			out = binary.AppendUvarint(binary.AppendUvarint(out, uint64(l.current)), uint64(len(row.Blob))) //nolint:gosec // from 0
			out = append(out, row.Blob...)
			want.After = row.Rev
		}
		if rows = rows[sent:]; sent > 0 && len(rows) == 0 && want.After < want.UpTo {
			next, err := l.readPage(ctx, l.place, *want)
			if err != nil {
				return nil, err
			}
			rows = next
		}
		if l.pages[0] = rows; len(rows) == 0 {
			l.current, l.pages = l.current+1, l.pages[1:]
		}
	}
	return out, nil
}

func (l *logReader) chunkLimit() int {
	switch {
	case l.Pacer.Alone(), l.fenced:
		return chunkBytes
	case l.Apart:
		return chunkBytesRemote
	default:
		return chunkBytesBusy
	}
}

// estimateRemaining is how many bytes are left, roughly.
func (l *logReader) estimateRemaining() int {
	changes := topology.Rev(0)
	for _, want := range l.ranges[l.current:] {
		changes += max(want.UpTo, want.After) - want.After
	}
	return estimatedChangeBytes * int(min(changes, chunkBytes))
}

// readBatch is the first ranges as far as one page holds them: they are read side by side.
func readBatch(ranges []cellapi.CopyRange) []cellapi.CopyRange {
	n, changes := 0, topology.Rev(0)
	for n < min(len(ranges), readConcurrency) {
		if changes += ranges[n].UpTo - ranges[n].After; n > 0 && changes > logPage {
			break
		}
		n++
	}
	return ranges[:n]
}

// firstPages is the first page of each range. What has just been said is mostly in memory.
func (l *logReader) firstPages(ctx context.Context, ranges []cellapi.CopyRange) ([][]msglog.Row, error) {
	pages := make([][]msglog.Row, len(ranges))
	return pages, forEachParallel(ctx, len(ranges), func(ctx context.Context, i int) (err error) {
		want := ranges[i]
		if want.After >= want.UpTo {
			return nil
		}
		if l.urgent {
			pages[i] = l.recent(want)
		}
		if len(pages[i]) == 0 {
			pages[i], err = l.readPage(ctx, l.place, want)
		}
		return err
	})
}

// recent is the first changes of a range as a channel server has them in memory, or none.
func (l *logReader) recent(want cellapi.CopyRange) []msglog.Row {
	es := l.Channels.Recent(topology.ChannelRef{Place: l.place, Channel: want.Channel}, want.After, int(min(want.UpTo-want.After, logPage)))
	rows := make([]msglog.Row, len(es))
	for i := range es {
		rows[i] = msglog.Row{Rev: es[i].Rev, Blob: es[i].Append(nil)}
	}
	return rows
}

// readPage is the first page of a range as it is stored.
func (s *Source) readPage(ctx context.Context, p topology.Place, want cellapi.CopyRange) ([]msglog.Row, error) {
	ref, from, limit := topology.ChannelRef{Place: p, Channel: want.Channel}, want.After+1, int(min(want.UpTo-want.After, logPage))
	rows, err := s.Log.Tail(ctx, ref, from, limit)
	if err != nil || len(rows) > 0 && rows[0].Rev == from {
		return rows, err
	}
	oldest, err := s.Log.Oldest(ctx, ref)
	if err != nil {
		return nil, err
	}
	if from >= oldest {
		return nil, problem.New(problem.Unsupported, "the log of channel %s lacks rev %d", want.Channel, from)
	}
	o := s.historyReaders.acquire(s.History, ref, from)
	rows, err = o.rows(ctx, from, int(min(oldest-from, topology.Rev(limit))))
	if err == nil {
		s.historyReaders.release(o)
	}
	return rows, err
}
