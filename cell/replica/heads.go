package replica

import (
	"context"
	"net/http"
	"net/url"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// sourceHeads holds the heads that may have advanced in the source cell, and any data fetched with
// them.
type sourceHeads struct {
	heads          []cellapi.CopyHead
	token          []byte        // requests later changes only; valid once the copy has reached heads
	final          bool          // no head of the workspace can advance any more
	chunks         []changeChunk // the changes that the copy lacked, or some of them
	positionsFinal bool          // the final read positions were copied too
}

// changeChunk holds the changes received for a list of ranges.
type changeChunk struct {
	ranges  []cellapi.CopyRange
	byRange [][]change.Change
}

// fetchHeads returns the heads that have changed since the last successful pass, or all heads if
// the source cell does not track changes.
func (c *copier) fetchHeads(ctx context.Context) (sourceHeads, error) {
	if !c.legacySource {
		src, err := c.fetchChanged(ctx)
		if !problem.Is(err, problem.NotFound) {
			return src, err
		}
		c.legacySource = true
	}
	src := sourceHeads{final: true}
	err := c.remote.eachHeadsPage(ctx, func(page cellapi.CopyHeadsPage) error {
		src.heads = append(src.heads, page.Heads...)
		src.final = src.final && page.Final
		return nil
	})
	return src, err
}

// eachHeadsPage lists the heads of all channels in the source cell.
func (r *sourceClient) eachHeadsPage(ctx context.Context, handle func(cellapi.CopyHeadsPage) error) error {
	query := url.Values{}
	for {
		page, _, err := get[cellapi.CopyHeadsPage](ctx, r, cellapi.CopyHeads, query)
		if err != nil {
			return err
		}
		if err := handle(page); err != nil || !page.More || len(page.Heads) == 0 {
			return err
		}
		query.Set("after", string(page.Heads[len(page.Heads)-1].Channel))
	}
}

// fetchChanged requests cellapi.CopyChanged. If the backlog should be small, it fetches the missing
// changes in the same request.
func (c *copier) fetchChanged(ctx context.Context) (sourceHeads, error) {
	query := url.Values{}
	if c.remote.urgent.Load() && !c.remote.limiter.limited() {
		query.Set(cellapi.CopyInline, "")
	}
	var d changedDecoder
	err := c.remote.send(ctx, request{http.MethodPost, cellapi.CopyChanged, query, c.headsToken, func(res *http.Response, resetTimeout func()) (err error) {
		d = changedDecoder{}
		if res.Header.Get("Content-Type") == cellapi.TypePieces {
			err = c.remote.readChunks(res.Body, resetTimeout, d.add)
		} else {
			_, err = c.remote.readBody(res)
		}
		if err == nil && d.token == nil {
			return problem.New(problem.Unavailable, "the source cell's list of changed channels ended early; try again")
		}
		return err
	}})
	c.updateProgress(func(p *cellapi.CopyProgress) { p.Bytes += d.bytes })
	return d.sourceHeads, err
}

// changedDecoder assembles a response to cellapi.CopyChanged from its chunks.
type changedDecoder struct {
	sourceHeads
	ranges []cellapi.CopyRange // of the last page
	bytes  int64
}

func (d *changedDecoder) add(b []byte) error {
	d.bytes += int64(len(b))
	if d.token != nil {
		byRange, err := decodeChanges(b, len(d.ranges))
		d.chunks = append(d.chunks, changeChunk{d.ranges, byRange})
		return err
	}
	var page cellapi.CopyChangedPage
	if err := decode(b, &page); err != nil {
		return err
	}
	for _, r := range page.Ranges {
		d.heads = append(d.heads, cellapi.CopyHead{Channel: r.Channel, Rev: r.UpTo})
	}
	d.ranges, d.token, d.final = page.Ranges, page.Token, page.Final
	return nil
}
