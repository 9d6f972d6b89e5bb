package agree

import (
	"context"
	"slices"
	"time"

	"parley/cell/directory"
	"parley/internal/topology"
)

// Keeper is a store that names the channels that it has something of.
type Keeper struct {
	Name string
	Each func(ctx context.Context, found func(topology.ChannelRef) error) error
}

// Waiting is something deleted that stores have not forgotten yet. The cell will see to it.
type Waiting struct {
	Workspace topology.WorkspaceID `json:"workspace"`
	Channel   topology.ChannelID   `json:"channel,omitempty"` // none = all of the workspace
	Since     time.Time            `json:"since"`
	Stores    []string             `json:"stores"` // that still have something of it
}

// knownChannels is what the directory has, and what it has deleted.
type knownChannels struct {
	channels map[topology.ChannelRef]struct{}
	deleted  map[topology.ChannelRef]int // where in the report's Waiting
}

// loadPurges is before all else: what is deleted is not compared.
func (c *checker) loadPurges(ctx context.Context) error {
	c.known = knownChannels{channels: map[topology.ChannelRef]struct{}{}, deleted: map[topology.ChannelRef]int{}}
	for after := uint64(0); ; {
		ps, err := c.Directory.Purges(ctx, after, pageSize)
		if err != nil {
			return err
		}
		if len(ps) == 0 {
			return nil
		}
		for _, p := range ps {
			after = p.Entry
			c.known.deleted[p.Ref()] = len(c.report.Waiting)
			c.report.Waiting = append(c.report.Waiting, Waiting{Workspace: p.Place.Workspace, Channel: p.Channel, Since: p.Since, Stores: []string{}})
		}
	}
}

// loadChannels notes all channels of a workspace, those that an import fills among them.
func (c *checker) loadChannels(ctx context.Context, p topology.Place) error {
	for after := topology.ChannelID(""); ; {
		chs, err := c.Directory.ChannelIDs(ctx, p, after, pageSize)
		if err != nil || len(chs) == 0 {
			return err
		}
		for _, ch := range chs {
			c.known.channels[topology.ChannelRef{Place: p, Channel: ch}] = struct{}{}
			after = ch
		}
	}
}

// pendingPurge is where in the report's Waiting a deleted channel is, by itself or with its
// workspace.
func (k *knownChannels) pendingPurge(ref topology.ChannelRef) (int, bool) {
	if i, ok := k.deleted[ref]; ok {
		return i, true
	}
	i, ok := k.deleted[topology.ChannelRef{Place: ref.Place}]
	return i, ok
}

// findOrphans finds what stores have of channels that the directory does not.
func (c *checker) findOrphans(ctx context.Context) error {
	for _, k := range c.Keepers {
		reported := map[topology.ChannelRef]struct{}{}
		err := k.Each(ctx, func(ref topology.ChannelRef) error {
			if _, ok := c.known.channels[ref]; ok {
				return nil
			}
			if i, ok := c.known.pendingPurge(ref); ok {
				if w := &c.report.Waiting[i]; !slices.Contains(w.Stores, k.Name) {
					w.Stores = append(w.Stores, k.Name)
				}
				return nil
			}
			if _, again := reported[ref]; !again {
				reported[ref] = struct{}{}
				c.report.add(k.Name, ref.Channel, "it has something of this channel of workspace %s (generation %d), which the directory does not know", ref.Workspace, ref.Generation)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// shouldCheck reports whether the cell still has a workspace.
func shouldCheck(w directory.Workspace) bool { return w.State != directory.StateDeleted }
