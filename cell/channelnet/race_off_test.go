//go:build !race

package channelnet_test

// patience multiplies the latency budgets, because tests share the machine. The drills enforce the
// exact budgets.
const patience = 2
