package placement

import "fmt"

// cordon rejects a cell that is not active.
func cordon(_ State, _ Request, c Cell) []string {
	if c.State == Active {
		return nil
	}
	if c.State == "" {
		return []string{"its state is unknown, and only active cells accept workspaces"}
	}
	return []string{fmt.Sprintf("it is %s, and only active cells accept workspaces", c.State)}
}
