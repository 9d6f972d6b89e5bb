package blevedb

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	index "github.com/blevesearch/bleve_index_api"

	"parley/cell/purge"
	"parley/cell/search"
	"parley/internal/problem"
	"parley/internal/topology"
)

var _ purge.Index = (*DB)(nil)

const (
	// A purge collects up to deleteScanLimit document IDs and deletes them deleteBatchSize at a
	// time. Each batch blocks Put.
	deleteScanLimit = 100_000
	deleteBatchSize = 2000
)

// ForgetDocs implements purge.Index. To delete a whole workspace generation, it removes the index
// files.
func (d *DB) ForgetDocs(ctx context.Context, place topology.Place, chs []topology.ChannelID) error {
	years, err := d.years(place)
	if err != nil {
		return err
	}
	for _, year := range years {
		k := key{place, year}
		if chs == nil {
			err = d.removeAll(k)
		} else {
			err = d.withIndex(k, false, func(p *yearIndex) error { return p.deleteChannels(ctx, set(chs)) })
		}
		if err != nil {
			return problem.Wrap(err, problem.Unavailable, "cannot delete documents from the search index")
		}
	}
	return nil
}

// removeAll deletes an index from disk. It fails with a retriable error if the index is in use.
func (d *DB) removeAll(k key) error {
	dir, err := d.generationDir(k.place)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.indexes[k]; p != nil {
		if p.refs > 0 {
			return problem.New(problem.Unavailable, "cannot remove the search index while it is in use; try again")
		}
		d.closeIndex(k, p)
	}
	if err := os.RemoveAll(filepath.Join(dir, strconv.Itoa(k.year))); err != nil {
		return err
	}
	if os.Remove(dir) == nil { // succeeds only if the directory is empty
		_ = os.Remove(filepath.Dir(dir)) // likewise for the workspace directory
	}
	return nil
}

// deleteChannels deletes all documents of the channels, including tombstones.
func (p *yearIndex) deleteChannels(ctx context.Context, chs map[topology.ChannelID]bool) error {
	for {
		var ids []string
		err := p.each(ctx, search.Query{Everything: true}, func(f *docMeta, _ float64) {
			if chs[f.channel] && len(ids) < deleteScanLimit {
				ids = append(ids, string(f.id))
			}
		})
		if err != nil || len(ids) == 0 {
			return err
		}
		for some := range slices.Chunk(ids, deleteBatchSize) {
			b := index.NewBatch()
			for _, id := range some {
				b.Delete(id)
			}
			p.writeMu.Lock()
			err := p.engine.Batch(b)
			p.writeMu.Unlock()
			if err != nil {
				return err
			}
		}
	}
}

// EachIndexed implements purge.Index.
func (d *DB) EachIndexed(ctx context.Context, found func(topology.ChannelRef) error) error {
	places, err := d.listGenerations()
	if err != nil {
		return err
	}
	for _, place := range places {
		years, err := d.years(place)
		if err != nil {
			return err
		}
		in := map[topology.ChannelID]bool{}
		for _, year := range years {
			err := d.withIndex(key{place, year}, false, func(p *yearIndex) error {
				return p.each(ctx, search.Query{Everything: true}, func(f *docMeta, _ float64) { in[f.channel] = true })
			})
			if err != nil {
				return problem.Wrap(err, problem.Unavailable, "cannot read the search index")
			}
		}
		for ch := range in {
			if err := found(topology.ChannelRef{Place: place, Channel: ch}); err != nil {
				return err
			}
		}
	}
	return nil
}

// listGenerations returns the workspace generations that have indexes.
func (d *DB) listGenerations() (out []topology.Place, err error) {
	workspaces, err := os.ReadDir(d.cfg.Dir)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot list the search indexes")
	}
	for _, w := range workspaces {
		id, err := url.PathUnescape(w.Name())
		if err != nil || !w.IsDir() {
			continue // not a workspace directory
		}
		generations, err := os.ReadDir(filepath.Join(d.cfg.Dir, w.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, problem.Wrap(err, problem.Unavailable, "cannot list the search indexes")
		}
		for _, g := range generations {
			if n, err := strconv.ParseUint(g.Name(), 10, 64); err == nil {
				out = append(out, topology.Place{Workspace: topology.WorkspaceID(id), Generation: topology.Generation(n)})
			}
		}
	}
	return out, nil
}
