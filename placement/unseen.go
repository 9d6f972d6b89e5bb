package placement

// unseen rejects a cell that has never started, because the workspace would be unavailable until it
// does. A pin overrides this rule.
func unseen(_ State, r Request, c Cell) []string {
	if c.Unseen && r.Pin != c.ID {
		return []string{"none of its processes has ever registered: start the cell, or pin the workspace to it"}
	}
	return nil
}
