// Package bytesize formats sizes for users.
package bytesize

import (
	"fmt"
	"strconv"
)

// Format returns n in the largest binary unit that keeps the number at or above 1, such as "1.5 MiB".
func Format(n int64) string {
	if n < 1024 {
		return strconv.FormatInt(n, 10) + " B"
	}
	size, unit := float64(n)/1024, 0
	for ; size >= 1023.95; unit++ { // a larger number would be rounded to 1024.0
		size /= 1024
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGTPE"[unit])
}
