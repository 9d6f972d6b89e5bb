package roles

import (
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/standby"
	"parley/cell/unread"
)

// The packages in cell assert that these types have every method that they call. Their released interfaces also accept
// a wrapper that hides methods, which would turn off permissions, the wait for the standby or the read lease.
// test/imports checks that this package passes these fields unwrapped.
var (
	_ *directory.Cache = (&cell{}).cached
	_ *channel.Cluster = (&cell{}).servers
	_ *standby.Sender  = (&cell{}).sender
	_ *unread.Counter  = (&cell{}).unread
)
