package replica

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// sourceClient asks the cell that a workspace is copied from.
type sourceClient struct {
	transport http.RoundTripper
	workspace topology.WorkspaceID
	move      topology.Move
	limiter   rateLimiter
	urgent    atomic.Bool

	mu    sync.Mutex
	addrs []string // of its gateways; the first answered last
}

const (
	requestTimeout   = 20 * time.Second // one question, with its answer, or the first piece of that, or the next
	maxResponseBytes = 64 << 20
	// maxCorruptResponses is how often in a row an answer may be damaged on its way.
	maxCorruptResponses = 3
)

var errCorrupt = errors.New("the answer's digest is wrong")

func (r *sourceClient) setAddrs(addrs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(addrs) > 0 {
		r.addrs = addrs
	}
}

// request is one that any gateway of the other cell can answer.
type request struct {
	method, part string
	query        url.Values
	body         []byte
	// read takes the answer. It calls more before it reads on after it did something else.
	read func(res *http.Response, resetTimeout func()) error
}

// fetch brings the whole answer to a question.
func (r *sourceClient) fetch(ctx context.Context, method, part string, query url.Values, body []byte) (b []byte, err error) {
	err = r.send(ctx, request{method, part, query, body, func(res *http.Response, _ func()) error {
		b, err = r.readBody(res)
		return err
	}})
	return b, err
}

// send asks one gateway after the other until one answers.
func (r *sourceClient) send(ctx context.Context, q request) error {
	r.mu.Lock()
	addrs := r.addrs
	r.mu.Unlock()
	if err := r.limiter.wait(ctx); err != nil {
		return err
	}
	q.query.Set("move", strconv.FormatUint(uint64(r.move), 10))
	if r.urgent.Load() {
		q.query.Set(cellapi.CopyUrgent, "")
	}
	err := error(problem.New(problem.Unavailable, "no gateway of the other cell is known"))
	for i, corrupt := 0, 0; i < len(addrs); {
		err = r.sendTo(ctx, "https://"+addrs[i]+cellapi.PathCopy(r.workspace, q.part)+"?"+q.query.Encode(), q)
		switch {
		case err == nil:
			if i > 0 {
				r.setAddrs(append([]string{addrs[i]}, append(addrs[:i:i], addrs[i+1:]...)...))
			}
			return nil
		case errors.Is(err, errCorrupt) && corrupt < maxCorruptResponses-1:
			corrupt++
			continue
		case errors.Is(err, errCorrupt):
			return problem.Wrap(err, problem.Internal, "%s of the workspace came damaged %d times", q.part, maxCorruptResponses)
		case problem.Is(err, problem.Unsupported), problem.KindOf(err).Status() < http.StatusInternalServerError, ctx.Err() != nil:
			return err // what any other gateway would say too
		}
		i++
	}
	return err
}

func (r *sourceClient) sendTo(ctx context.Context, uri string, q request) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(requestTimeout, func() {
		cancel(problem.New(problem.Unavailable, "the other cell did not answer in %s", requestTimeout))
	})
	defer timeout.Stop()
	req, err := http.NewRequestWithContext(ctx, q.method, uri, bytes.NewReader(q.body))
	if err != nil {
		return err
	}
	res, err := r.transport.RoundTrip(req)
	if err == nil {
		err = errors.Join(q.read(res, func() { timeout.Reset(requestTimeout) }), res.Body.Close())
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// readBody reads an answer that comes at once.
func (r *sourceClient) readBody(res *http.Response) ([]byte, error) {
	var all bytes.Buffer
	if res.ContentLength > 0 && res.ContentLength <= maxResponseBytes {
		all.Grow(int(res.ContentLength) + bytes.MinRead)
	}
	if _, err := all.ReadFrom(io.LimitReader(res.Body, maxResponseBytes)); err != nil {
		return nil, err
	}
	b := all.Bytes()
	if res.StatusCode != http.StatusOK {
		var d problem.Document
		if json.Unmarshal(b, &d) != nil || d.Kind == "" {
			return nil, problem.New(problem.KindForStatus(res.StatusCode), "the other cell answered %s", res.Status)
		}
		return nil, problem.New(d.Kind, "%s", d.Detail)
	}
	if sum := sha256.Sum256(b); res.Header.Get(cellapi.HeaderDigest) != hex.EncodeToString(sum[:]) {
		return nil, errCorrupt
	}
	r.limiter.consume(len(b))
	return b, nil
}

// get asks for a part in JSON.
func get[T any](ctx context.Context, r *sourceClient, part string, query url.Values) (v T, size int64, err error) {
	b, err := r.fetch(ctx, http.MethodGet, part, query, nil)
	if err != nil {
		return v, 0, err
	}
	return v, int64(len(b)), decode(b, &v)
}

// decode reads JSON whose numbers stay whole. Nothing is nothing.
func decode(b []byte, to any) error {
	if len(b) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	return d.Decode(to)
}

// changes asks for ranges of changes, and hands over what comes, piece after piece, each range's by its
// number. It may come to an end before all are there.
func (r *sourceClient) changes(ctx context.Context, ranges []cellapi.CopyRange, handle func(byRange [][]change.Change, size int) error) error {
	body, err := json.Marshal(ranges)
	if err != nil {
		return err
	}
	return r.stream(ctx, request{method: http.MethodPost, part: cellapi.CopyLog, query: url.Values{}, body: body}, func(b []byte) error {
		byRange, err := decodeChanges(b, len(ranges))
		if err != nil {
			return err
		}
		return handle(byRange, len(b))
	})
}

// stream asks what is answered piece after piece, or by a cell that is too old for that with the first.
func (r *sourceClient) stream(ctx context.Context, q request, handle func([]byte) error) error {
	if !r.limiter.limited() { // else all would be there before it is paid for
		q.query.Set(cellapi.CopyPieces, "")
	}
	q.read = func(res *http.Response, resetTimeout func()) error {
		if res.Header.Get("Content-Type") == cellapi.TypePieces {
			return r.readChunks(res.Body, resetTimeout, handle)
		}
		b, err := r.readBody(res)
		if err != nil {
			return err
		}
		return handle(b)
	}
	return r.send(ctx, q)
}

// readChunks reads an answer of cellapi.TypePieces. What is wrong after the first piece only ends it: the rest is
// asked for again.
func (r *sourceClient) readChunks(body io.Reader, resetTimeout func(), handle func([]byte) error) error {
	in := bufio.NewReader(body)
	for n := 0; ; n++ {
		b, err := readChunk(in)
		switch {
		case err == nil:
		case n > 0:
			return nil
		default:
			return err
		}
		r.limiter.consume(len(b))
		if err := handle(b); err != nil {
			return err
		}
		resetTimeout()
	}
}

func readChunk(in *bufio.Reader) ([]byte, error) {
	length, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, err
	}
	if length > maxResponseBytes {
		return nil, errCorrupt
	}
	var sum [sha256.Size]byte
	if _, err := io.ReadFull(in, sum[:]); err != nil {
		return nil, err
	}
	b := make([]byte, length)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, err
	}
	if sha256.Sum256(b) != sum {
		return nil, errCorrupt
	}
	return b, nil
}

// decodeChanges reads an answer's changes, each under the number of its range.
func decodeChanges(b []byte, ranges int) ([][]change.Change, error) {
	counts := make([]int, ranges)
	if err := eachChange(b, ranges, func(i int, _ []byte) error { counts[i]++; return nil }); err != nil {
		return nil, err
	}
	byRange := make([][]change.Change, ranges)
	for i, n := range counts {
		if n > 0 {
			byRange[i] = make([]change.Change, 0, n)
		}
	}
	return byRange, eachChange(b, ranges, func(i int, blob []byte) error {
		c, err := change.Decode(blob)
		byRange[i] = append(byRange[i], c)
		return err
	})
}

// eachChange visits what Source.add has written.
func eachChange(b []byte, ranges int, visit func(i int, blob []byte) error) error {
	broken := problem.New(problem.Internal, "the other cell's changes can't be read")
	for len(b) > 0 {
		i, n := binary.Uvarint(b)
		if n <= 0 || i >= uint64(ranges) { //nolint:gosec // from 0
			return broken
		}
		b = b[n:]
		length, n := binary.Uvarint(b)
		if n <= 0 || length > maxResponseBytes || n+int(length) > len(b) {
			return broken
		}
		if err := visit(int(i), b[n:n+int(length)]); err != nil { //nolint:gosec // a range's number
			return err
		}
		b = b[n+int(length):]
	}
	return nil
}
