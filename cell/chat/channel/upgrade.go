package channel

import (
	"time"

	"parley/cell/change"
	"parley/internal/problem"
)

// Level is a feature level: it identifies the changes that a release can read.
type Level uint32

// Feature levels. Each includes the previous ones.
const (
	LevelOldest        Level = 9  // release 0.3.0; a process with a lower level cannot connect
	LevelImportEdits   Level = 10 // edits by an import, which can attach files
	LevelLateBroadcast Level = 11 // broadcasts of existing replies, and edits by users that attach files

	LevelCurrent = LevelLateBroadcast
)

// levelOf returns the lowest feature level that can read all of cs.
func levelOf(cs []change.Change) Level {
	level := LevelOldest
	for i := range cs {
		switch c := &cs[i]; {
		case c.IsLateBroadcast():
			return LevelLateBroadcast
		case c.Kind == change.Edited && len(c.Files) > 0:
			level = LevelImportEdits
		}
	}
	return level
}

// TrackLevel records a connection to a process with the given feature level. The caller must call
// closed once, when the connection ends.
func (c *Cluster) TrackLevel(level Level) (closed func()) {
	if level >= LevelCurrent {
		return func() {}
	}
	c.outdated[level].Add(1)
	return func() { c.outdated[level].Add(-1) }
}

// CheckLevel returns Unavailable while a process with a lower feature level is connected. Call it
// before writing data that needs the level.
//
// The check protects availability. An outdated process that it misses fails to decode the change,
// and so cannot serve the channel, but it never skips the change.
func (c *Cluster) CheckLevel(level Level) error {
	for lower := LevelOldest; lower < min(level, LevelCurrent); lower++ {
		if c.outdated[lower].Load() > 0 {
			return errOutdated()
		}
	}
	return nil
}

func errOutdated() error {
	return &problem.Error{
		Kind: problem.Unavailable, RetryAfter: time.Minute,
		Msg: "this feature is unavailable while a process of the cell runs an earlier release; try again after the upgrade",
	}
}

func (s *Server) checkLevel(level Level) error {
	if c := s.peers.Load(); c != nil {
		return c.CheckLevel(level)
	}
	return nil
}

// level returns the feature level that the amendment needs. An outdated owner would ignore its new fields.
func (a *Amendment) level() Level {
	switch {
	case a.ImportedTS != 0:
		return LevelImportEdits
	case a.Kind == change.Message, len(a.Attachments()) > 0:
		return LevelLateBroadcast
	default:
		return LevelOldest
	}
}
