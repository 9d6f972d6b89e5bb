package edge

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// pageBytes is the unit in which uploads take memory from the edge.
const pageBytes = 256 << 10

type page = [pageBytes]byte

// chunk is a part of an upload in memory.
type chunk struct {
	owner *transfers
	size  int64

	mu    sync.Mutex // the transport may still be reading an abandoned request when the chunk is released
	pages []*page
	slots []*admission.Slot // one per page
}

// readChunk reads the next chunk, which may be empty, and returns it with the error that ended it, if
// any. It waits for memory only while it holds none, so uploads cannot deadlock. A user without more
// memory to spare gets chunks of one page.
func (t *transfers) readChunk(ctx context.Context, user userKey, body io.Reader) (c *chunk, err error) {
	c = &chunk{owner: t}
	slot, err := t.firstPages.acquire(ctx, user, 0)
	if err != nil {
		return c, err
	}
	began := time.Now()
	overdue := func() bool { return c.size >= pageBytes && time.Since(began) > chunkFillTimeout }
	for slot != nil {
		p := t.pages.Get().(*page) //nolint:forcetypeassert // the pool holds only pages
		c.pages, c.slots = append(c.pages, p), append(c.slots, slot)
		filled := 0
		for filled < pageBytes && err == nil && !overdue() {
			var n int
			n, err = body.Read(p[filled:])
			filled += n
		}
		if c.size += int64(filled); c.size == 0 {
			c.release()
		}
		if err != nil || c.size == cellapi.ChunkBytesMax || overdue() {
			return c, err
		}
		slot = t.extraPages.TryAcquire(admission.Request{Workspace: user.workspace, User: user.user})
	}
	return c, nil
}

// release returns the chunk's memory to the edge.
func (c *chunk) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.pages {
		c.owner.pages.Put(p)
		c.slots[i].Release()
	}
	c.pages, c.slots = nil, nil
}

// reader returns the body for one attempt to send the chunk.
func (c *chunk) reader(ctx context.Context) io.Reader {
	return c.owner.sendLimiter.Reader(ctx, io.NewSectionReader(c, 0, c.size))
}

// ReadAt implements io.ReaderAt for a range within the chunk.
func (c *chunk) ReadAt(b []byte, offset int64) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pages == nil {
		return 0, io.ErrClosedPipe
	}
	for n < len(b) {
		at := offset + int64(n)
		n += copy(b[n:], c.pages[at/pageBytes][at%pageBytes:])
	}
	return n, nil
}

// progressReader reads a request body that may take any time as long as it makes progress.
type progressReader struct {
	body    io.Reader
	control *http.ResponseController

	mu   sync.Mutex
	done bool
}

// Read implements io.Reader. Setting a deadline fails only if the connection is closed.
func (p *progressReader) Read(b []byte) (int, error) {
	p.mu.Lock()
	done := p.done
	if !done {
		_ = p.control.SetReadDeadline(time.Now().Add(clientStallTimeout))
	}
	p.mu.Unlock()
	if done {
		return 0, problem.New(problem.Unavailable, "the upload was interrupted; try again")
	}
	return p.body.Read(b)
}

// interrupt makes the current and all later reads fail, unless finish has been called.
func (p *progressReader) interrupt() { p.end(time.Now()) }

// finish clears the deadline after the whole body has been read.
func (p *progressReader) finish() { p.end(time.Time{}) }

func (p *progressReader) end(deadline time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.done {
		p.done = true
		_ = p.control.SetReadDeadline(deadline)
	}
}
