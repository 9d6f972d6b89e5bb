package lost

import (
	"context"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// FindRewound returns all of the cells that keep changes which they removed from their copy to become the standby, and a
// warning for each cell that it cannot read.
func FindRewound(ctx context.Context, cells []string, open func(cell string) Copy) (found, warnings []string) {
	for _, cell := range cells {
		switch page, err := open(cell)(ctx, cellapi.LostRewound, cellapi.LostRequest{}); {
		case err != nil:
			warnings = append(warnings, "the export lacks any unacknowledged changes of cell "+cell+": "+problem.Show(err))
		case len(page.Changes) > 0:
			found = append(found, cell)
		}
	}
	return found, warnings
}
