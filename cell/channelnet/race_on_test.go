//go:build race

package channelnet_test

// patience multiplies the latency budgets, because the race detector is slow.
const patience = 8
