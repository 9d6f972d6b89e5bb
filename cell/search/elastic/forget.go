package elastic

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/cell/purge"
	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// purgeVersion is above every rev: what a worker puts late is refused, for as long
	// as Elasticsearch remembers deletions (index.gc_deletes, a minute).
	purgeVersion = 1 << 62
	// maxPurgePasses are made at most until one finds nothing: a worker may have been
	// putting documents during the first.
	maxPurgePasses = 5
	// channelPageSize is how many channels are named by one answer.
	channelPageSize = 500
)

var _ purge.Index = (*DB)(nil)

// ForgetDocs implements purge.Index. What was put and can't be found yet is made visible
// first, and once more at the end: so what is found then is left, and not just deleted
// a moment ago.
func (d *DB) ForgetDocs(ctx context.Context, p topology.Place, chs []topology.ChannelID) error {
	filter := []object{term("place", placeOf(p))}
	if len(chs) == 0 {
		return d.deleteMatching(ctx, p, filter)
	}
	for part := range slices.Chunk(chs, search.ChannelsMax) {
		if err := d.deleteMatching(ctx, p, append(filter[:1:1], object{"terms": object{"channel": part}})); err != nil {
			return err
		}
	}
	return nil
}

func (d *DB) deleteMatching(ctx context.Context, p topology.Place, filter []object) error {
	for range maxPurgePasses {
		if err := d.refresh(ctx); err != nil {
			return err
		}
		found, err := d.deletePass(ctx, p, filter)
		if err != nil || !found {
			return err
		}
	}
	return problem.New(problem.Unavailable, "documents of what was deleted still come into the search index; try again")
}

// refresh makes visible what was put and deleted.
func (d *DB) refresh(ctx context.Context) error {
	yes := true
	err := d.do(ctx, esapi.IndicesRefreshRequest{Index: []string{d.cfg.Prefix}, IgnoreUnavailable: &yes, AllowNoIndices: &yes}, nil)
	return wrapError(err, "refreshing the indexes")
}

// deletePass deletes what is found, page by page, and says whether there was any.
func (d *DB) deletePass(ctx context.Context, p topology.Place, filter []object) (found bool, err error) {
	body := object{
		"size": sweepPage, "track_total_hits": false, "sort": []object{{"ts": "desc"}, {"id": "desc"}},
		"query": object{"bool": object{"filter": filter}},
	}
	for {
		hits, err := d.search(ctx, p, body, "looking for what was deleted")
		if err != nil || len(hits) == 0 {
			return found, err
		}
		found = true
		var b bulk
		for i := range hits {
			a := action{Index: hits[i].Index, ID: hits[i].DocID, Routing: string(p.Workspace), Version: purgeVersion, VersionType: versionTypeGTE}
			if err := b.add(actionLine{Delete: &a}, topology.MessageID(hits[i].DocID), nil); err != nil {
				return found, problem.Wrap(err, problem.Internal, "a deletion can't be encoded")
			}
		}
		var refused search.Refused
		if _, err := d.send(ctx, &b, &refused); err != nil {
			return found, err
		}
		if len(refused.IDs) > 0 {
			return found, problem.New(problem.Internal, "elasticsearch refuses to delete %s: %s", refused.IDs[0], refused.Why)
		}
		if len(hits) < sweepPage {
			return found, nil
		}
		body["search_after"] = hits[len(hits)-1].Sort
	}
}

// EachIndexed implements purge.Index.
func (d *DB) EachIndexed(ctx context.Context, found func(topology.ChannelRef) error) error {
	if err := d.refresh(ctx); err != nil {
		return err
	}
	for after := topology.ChannelID(""); ; {
		page, err := d.distinctChannels(ctx, object{"bool": object{"filter": []object{{"range": object{"channel": object{"gt": after}}}}}})
		if err != nil || len(page) == 0 {
			return err
		}
		after = page[len(page)-1].Channel
		if err := d.eachGeneration(ctx, page, found); err != nil {
			return err
		}
	}
}

// eachGeneration names channels with each place that has one of that id: one, as ids are
// made, and another generation's after a move.
func (d *DB) eachGeneration(ctx context.Context, page []topology.ChannelRef, found func(topology.ChannelRef) error) error {
	chs := make([]topology.ChannelID, len(page))
	for i, ref := range page {
		chs[i] = ref.Channel
	}
	known := map[string][]topology.ChannelID{} // by place
	for len(page) > 0 {
		for _, ref := range page {
			if err := found(ref); err != nil {
				return err
			}
			known[placeOf(ref.Place)] = append(known[placeOf(ref.Place)], ref.Channel)
		}
		var not []object
		for place, chs := range known {
			not = append(not, object{"bool": object{"filter": []object{term("place", place), {"terms": object{"channel": chs}}}}})
		}
		var err error
		page, err = d.distinctChannels(ctx, object{"bool": object{"filter": []object{{"terms": object{"channel": chs}}}, "must_not": not}})
		if err != nil {
			return err
		}
	}
	return nil
}

// distinctChannels finds one document of each channel, by rising channel.
func (d *DB) distinctChannels(ctx context.Context, query object) ([]topology.ChannelRef, error) {
	yes, no := true, false
	var got searchResponse
	err := d.do(ctx, esapi.SearchRequest{
		Index: []string{d.cfg.Prefix}, IgnoreUnavailable: &yes, AllowNoIndices: &yes, AllowPartialSearchResults: &no,
		Body: jsonBody(object{
			"size": channelPageSize, "track_total_hits": false, "query": query, "docvalue_fields": []string{"channel"},
			"collapse": object{"field": "channel"}, "sort": []object{{"channel": "asc"}},
		}),
	}, &got)
	if err != nil {
		return nil, wrapError(err, "looking for channels")
	}
	refs := make([]topology.ChannelRef, len(got.Hits.Hits))
	for i := range got.Hits.Hits {
		h := &got.Hits.Hits[i]
		p, ok := parsePlace(h.DocID)
		if !ok || len(h.Fields.Channel) != 1 {
			return nil, problem.Wrap(errHit, problem.Unavailable, "the search index gives no sense; try again")
		}
		refs[i] = topology.ChannelRef{Place: p, Channel: h.Fields.Channel[0]}
	}
	return refs, nil
}

// parsePlace reads the place in a document's id.
func parsePlace(id string) (topology.Place, bool) {
	place := id[:max(strings.LastIndexByte(id, '/'), 0)]
	at := strings.LastIndexByte(place, '/')
	if at < 0 {
		return topology.Place{}, false
	}
	g, err := strconv.ParseUint(place[at+1:], 10, 64)
	return topology.Place{Workspace: topology.WorkspaceID(place[:at]), Generation: topology.Generation(g)}, err == nil
}
