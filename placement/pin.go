package placement

import "fmt"

// pin rejects every cell except the one that the workspace is pinned to.
func pin(_ State, r Request, c Cell) []string {
	if r.Pin == "" || r.Pin == c.ID {
		return nil
	}
	return []string{fmt.Sprintf("the workspace is pinned to cell %s", r.Pin)}
}
