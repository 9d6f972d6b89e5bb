package directory

import (
	"context"
	"maps"
	"slices"

	"parley/internal/topology"
)

// settingConverted marks a private channel that used to be public.
const settingConverted = "made_private"

// ConvertedChannels returns the private channels that used to be public.
func (d *Directory) ConvertedChannels(ctx context.Context, p topology.Place) ([]topology.ChannelID, error) {
	marked, err := d.ChannelSettings(ctx, p, settingConverted)
	return slices.Collect(maps.Keys(marked)), err
}

// PublicChannels returns up to limit public channels, newest first. It omits those that are being imported.
func (d *Directory) PublicChannels(ctx context.Context, p topology.Place, limit int) ([]topology.ChannelID, error) {
	return queryAll(ctx, d, scanChannelID, `SELECT id FROM channels WHERE workspace = $1 AND generation = $2 AND private = 0 AND importing = 0 ORDER BY id DESC LIMIT $3`,
		p.Workspace, p.Generation, max(limit, 0))
}
