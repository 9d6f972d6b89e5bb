//go:build race

package controltest

import "time"

// With the race detector, a busy machine stalls for longer, and a leader steps down after half of this timeout.
const electionTimeout = 2 * time.Second

const patience = 90 * time.Second
