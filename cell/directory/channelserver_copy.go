package directory

import (
	"context"

	"parley/cell/channel"
	"parley/internal/topology"
)

var _ channel.FreshCopyChecker = channelAdapter{}

// CopyingNow implements channel.FreshCopyChecker.
func (f channelAdapter) CopyingNow(ctx context.Context, p topology.Place) (bool, error) {
	if cache, ok := f.Rows.(*Fresh); ok {
		return channelAdapter{cache.Directory}.Copying(ctx, p)
	}
	return f.Copying(ctx, p)
}
