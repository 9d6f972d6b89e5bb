//go:build !race

package controltest

import "time"

// The election timeout is generous because a machine that runs other tests occasionally stalls for 200 ms.
const electionTimeout = 800 * time.Millisecond

const patience = 20 * time.Second
