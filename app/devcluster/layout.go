package devcluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
)

// checkExistingCells refuses a cluster without cells that Data holds: their workspaces would be
// out of reach, and a start would wait for them. Edges keep nothing, and may go.
func (p *ports) checkExistingCells(c Config) error {
	cells, regions := c.Cells, slices.Clone(c.Regions)
	for name := range p.taken {
		cell, ok := strings.CutSuffix(name, firstGateway+linkSuffix)
		i := strings.LastIndexByte(cell, '-')
		if _, err := os.Stat(filepath.Join(p.data, cell)); !ok || i < 0 || err != nil {
			continue
		}
		if region := topology.RegionID(cell[:i]); !slices.Contains(regions, region) {
			regions = append(regions, region)
		}
		if n, err := strconv.Atoi(cell[i+1:]); err == nil {
			cells = max(cells, n)
		}
	}
	var errs []error
	if given := len(c.Regions); len(regions) > given {
		slices.Sort(regions[given:])
		errs = append(errs, problem.Field("regions", "%s holds cells of other regions, too: give --regions %s, or another --data", p.data, joinRegions(regions)))
	}
	if cells > c.Cells {
		errs = append(errs, problem.Field("cells", "%s holds %d cells per region: give --cells %d, or another --data", p.data, cells, cells))
	}
	return errors.Join(errs...)
}

func joinRegions(regions []topology.RegionID) string {
	names := make([]string, len(regions))
	for i, r := range regions {
		names[i] = string(r)
	}
	return strings.Join(names, ",")
}
