package placement

import "fmt"

// region rejects a cell outside the workspace's home region.
func region(_ State, r Request, c Cell) []string {
	if r.HomeRegion == "" || r.HomeRegion == c.Region {
		return nil
	}
	return []string{fmt.Sprintf("it is in region %s, but the workspace's home region is %s", c.Region, r.HomeRegion)}
}
