package topology

// A cell stores revs and urevs as dense counters. Outside the cell they also carry the workspace's
// timeline in their upper bits, so that a number from before a data loss cannot be mistaken for the
// change that reuses it. On timeline 0 both forms are equal.
const timelineShift = 39

// MaxTimeline is the highest timeline whose revs are exact in a JavaScript number.
const MaxTimeline Timeline = 1<<(53-timelineShift) - 1

// TimelineOf returns the timeline that issued a client's rev or urev.
func TimelineOf[R Rev | URev](wire R) Timeline { return Timeline(wire >> timelineShift) }

// Rev converts a stored rev to the form that clients see.
func (t Timeline) Rev(stored Rev) Rev { return Rev(t)<<timelineShift | stored }

// URev converts a stored urev to the form that clients see.
func (t Timeline) URev(stored URev) URev { return URev(t.Rev(Rev(stored))) }

// Stored converts a client's rev to the stored form. ok is false if another timeline issued it.
func (t Timeline) Stored(wire Rev) (stored Rev, ok bool) {
	return wire & (1<<timelineShift - 1), TimelineOf(wire) == t
}
