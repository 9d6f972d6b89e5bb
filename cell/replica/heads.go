package replica

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"golang.org/x/sync/errgroup"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// sourceHeads holds the source cell's channel heads and any data fetched with them.
type sourceHeads struct {
	heads          []cellapi.CopyHead // sorted by channel ID
	final          bool               // the heads can no longer advance
	chunks         []changeChunk      // the changes that the copy lacked, or a prefix of them
	positionsFinal bool               // the final read positions were copied too
}

// fetchHeads returns the source cell's channel heads. If the backlog should be small, it fetches
// the missing changes in the same request.
func (c *copier) fetchHeads(ctx context.Context) (sourceHeads, error) {
	if c.remote.urgent.Load() && !c.remote.limiter.limited() && !c.legacySource {
		src, err := c.fetchDelta(ctx)
		if !problem.Is(err, problem.NotFound) {
			return src, err
		}
		c.legacySource = true // the source cell predates CopyNews
	}
	src := sourceHeads{final: true}
	query := url.Values{}
	for more := true; more; {
		page, _, err := get[cellapi.CopyHeadsPage](ctx, c.remote, cellapi.CopyHeads, query)
		if err != nil {
			return sourceHeads{}, err
		}
		src.heads = append(src.heads, page.Heads...)
		src.final = src.final && page.Final
		if more = page.More && len(page.Heads) > 0; more {
			query.Set("after", string(page.Heads[len(page.Heads)-1].Channel))
		}
	}
	c.ids = src.ids()
	return src, nil
}

func (e sourceHeads) ids() []topology.ChannelID {
	ids := make([]topology.ChannelID, len(e.heads))
	for i, h := range e.heads {
		ids[i] = h.Channel
	}
	return ids
}

// pageConcurrency limits concurrent page requests.
const pageConcurrency = 8

// fetchDelta fetches heads and missing changes. It requests the pages concurrently, using the page
// boundaries of the last channel listing.
func (c *copier) fetchDelta(ctx context.Context) (sourceHeads, error) {
	parts := slices.Collect(slices.Chunk(c.ids, headsPage))
	if len(parts) == 0 {
		parts = append(parts, nil)
	}
	pages := make([]sourceHeads, len(parts))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(pageConcurrency)
	for i := range parts {
		after, upTo := topology.ChannelID(""), topology.ChannelID("")
		if i > 0 {
			after = last(parts[i-1])
		}
		if i < len(parts)-1 {
			upTo = last(parts[i])
		}
		g.Go(func() (err error) {
			pages[i], err = c.fetchDeltaRange(ctx, parts[i], after, upTo)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return sourceHeads{}, err
	}
	all := sourceHeads{final: true}
	for _, p := range pages {
		all.heads = append(all.heads, p.heads...)
		all.chunks = append(all.chunks, p.chunks...)
		all.final = all.final && p.final
	}
	c.ids = all.ids()
	return all, nil
}

func last(ids []topology.ChannelID) topology.ChannelID { return ids[len(ids)-1] }

// fetchDeltaRange fetches heads and missing changes for the channel IDs in (after, upTo]. An empty
// upTo means no upper bound. known lists the channels previously seen in that range.
func (c *copier) fetchDeltaRange(ctx context.Context, known []topology.ChannelID, after, upTo topology.ChannelID) (sourceHeads, error) {
	all := sourceHeads{final: true}
	for {
		page, chunks, err := c.fetchDeltaPage(ctx, known, after)
		if err != nil {
			return sourceHeads{}, err
		}
		more := page.More && len(page.Heads) > 0
		if n := slices.IndexFunc(page.Heads, func(h cellapi.CopyHead) bool { return upTo != "" && h.Channel > upTo }); n >= 0 {
			page.Heads, more = page.Heads[:n], false // changes of later channels arrive twice; duplicates are skipped
		}
		all.heads = append(all.heads, page.Heads...)
		all.chunks = append(all.chunks, chunks...)
		all.final = all.final && page.Final
		if more {
			after = page.Heads[len(page.Heads)-1].Channel
		}
		if !more || after == upTo {
			return all, nil
		}
	}
}

func (c *copier) fetchDeltaPage(ctx context.Context, known []topology.ChannelID, after topology.ChannelID) (page cellapi.CopyHeadsPage, chunks []changeChunk, err error) {
	have := make([]cellapi.CopyRange, 0, len(known))
	for _, id := range known {
		if at, _ := c.localHead(id); at > 0 {
			have = append(have, cellapi.CopyRange{Channel: id, After: at})
		}
	}
	body, err := json.Marshal(have)
	if err != nil {
		return page, nil, err
	}
	var ranges []cellapi.CopyRange
	handle := func(b []byte) error {
		c.updateProgress(func(p *cellapi.CopyProgress) { p.Bytes += int64(len(b)) })
		if ranges == nil {
			if err := decode(b, &page); err != nil {
				return err
			}
			ranges = make([]cellapi.CopyRange, len(page.Heads))
			for i, h := range page.Heads {
				ranges[i].Channel = h.Channel
			}
			return nil
		}
		byRange, err := decodeChanges(b, len(ranges))
		chunks = append(chunks, changeChunk{ranges, byRange})
		return err
	}
	err = c.remote.send(ctx, request{http.MethodPost, cellapi.CopyNews, url.Values{"after": {string(after)}}, body, func(res *http.Response, resetTimeout func()) error {
		ranges, chunks = nil, nil
		if res.Header.Get("Content-Type") == cellapi.TypePieces {
			return c.remote.readChunks(res.Body, resetTimeout, handle)
		}
		if _, err := c.remote.readBody(res); err != nil {
			return err
		}
		return problem.New(problem.Internal, "the source cell returned channel heads with an unexpected content type")
	}})
	return page, chunks, err
}

// changeChunk holds the changes received for a list of ranges.
type changeChunk struct {
	ranges  []cellapi.CopyRange
	byRange [][]change.Change
}
