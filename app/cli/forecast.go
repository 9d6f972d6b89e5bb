package cli

import (
	"fmt"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// formatForecast is what a move will be like, in a line.
func formatForecast(f *controlv1.MoveForecast) string {
	if f == nil {
		return "its cell does not tell how much there is to copy"
	}
	text := fmt.Sprintf("there are about %d changes of %d channels to copy, %.1f MB", f.GetChanges(), f.GetChannels(), float64(f.GetBytes())/1e6)
	if f.GetPauseUs() == 0 {
		return text
	}
	return fmt.Sprintf("%s; as the last moves went, that takes %s, and then people wait for %s", text, roundEstimate(f.GetCopyUs()), roundEstimate(f.GetPauseUs()))
}

// roundEstimate is a time in µs, as exactly as anybody can know it.
func roundEstimate(us int64) time.Duration {
	d := time.Duration(us) * time.Microsecond
	if d < time.Second {
		return max(d.Round(time.Millisecond), time.Millisecond)
	}
	return d.Round(time.Second)
}
