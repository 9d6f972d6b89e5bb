package embedded

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"parley/cell/purge"
	"parley/internal/problem"
	"parley/internal/topology"
)

var _ purge.Index = (*DB)(nil)

// ForgetDocs implements purge.Index. All of a place is its files.
func (d *DB) ForgetDocs(ctx context.Context, place topology.Place, chs []topology.ChannelID) error {
	if chs != nil {
		which := set(chs)
		_, err := d.deleteDocs(ctx, place, math.MaxInt, func(f *docMeta) bool { return which[topology.ChannelID(f.channel)] })
		return err
	}
	years, err := d.years(place)
	if err != nil {
		return err
	}
	for _, year := range years {
		if err := d.removeAll(key{place, year}); err != nil {
			return problem.Wrap(err, problem.Unavailable, "the search index could not forget")
		}
	}
	return nil
}

// removeAll takes an index off the disk. One that is used is to be tried again.
func (d *DB) removeAll(k key) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.indexes[k]; p != nil && p.refs > 0 {
		return problem.New(problem.Unavailable, "the index is used at the moment")
	}
	return d.removeFiles(k)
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
			if err := d.withIndex(key{place, year}, false, func(p *yearIndex) error { return p.collectChannels(ctx, in) }); err != nil {
				return problem.Wrap(err, problem.Unavailable, "the search index can't be read")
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

// collectChannels adds those of which there are documents.
func (p *yearIndex) collectChannels(ctx context.Context, to map[topology.ChannelID]bool) error {
	return p.view(func(segs []*segment) error {
		for _, s := range segs {
			err := s.each(func(doc uint32) error {
				if f := parseMeta(s.rawMeta(doc)); !to[topology.ChannelID(f.channel)] {
					to[topology.ChannelID(f.channel)] = true
				}
				if doc%ctxCheckInterval == 0 {
					return ctx.Err()
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// listGenerations are those that have indexes.
func (d *DB) listGenerations() (out []topology.Place, err error) {
	workspaces, err := os.ReadDir(d.cfg.Dir)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "the search indexes can't be listed")
	}
	for _, w := range workspaces {
		id, err := url.PathUnescape(w.Name())
		if err != nil || !w.IsDir() {
			continue // not ours
		}
		generations, err := os.ReadDir(filepath.Join(d.cfg.Dir, w.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, problem.Wrap(err, problem.Unavailable, "the search indexes can't be listed")
		}
		for _, g := range generations {
			if n, err := strconv.ParseUint(g.Name(), 10, 64); err == nil {
				out = append(out, topology.Place{Workspace: topology.WorkspaceID(id), Generation: topology.Generation(n)})
			}
		}
	}
	return out, nil
}
