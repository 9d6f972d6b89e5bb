package channel

import (
	"time"

	"parley/internal/problem"
)

// TrackOutdated records a connection to a process that cannot read version 2 changes. The caller
// must call closed once, when the connection ends.
func (c *Cluster) TrackOutdated() (closed func()) {
	c.outdated.Add(1)
	return func() { c.outdated.Add(-1) }
}

// CheckUpgraded returns Unavailable while a process of an earlier release is connected. Call it
// before writing a change for which IsTagged is true.
//
// The check protects availability. An outdated process that it misses fails to decode the change,
// and so cannot serve the channel, but it never skips the change.
func (c *Cluster) CheckUpgraded() error {
	if c.outdated.Load() == 0 {
		return nil
	}
	return &problem.Error{
		Kind: problem.Unavailable, RetryAfter: time.Minute,
		Msg: "this feature is unavailable while a process of the cell runs an earlier release; try again after the upgrade",
	}
}

func (s *Server) checkUpgraded() error {
	if c := s.peers.Load(); c != nil {
		return c.CheckUpgraded()
	}
	return nil
}
