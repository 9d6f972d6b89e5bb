package placement

// SharesZone reports whether the loss of one zone would take both cells.
func (c *Cell) SharesZone(o Cell) bool {
	return c.Zone != "" && c.Zone == o.Zone && c.Region == o.Region
}
