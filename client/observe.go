package client

import "parley/internal/topology"

// Observer is told what happens on a stream's sockets, numbered from 1, in order
// and by one goroutine: for those who write histories. It must return quickly.
type Observer interface {
	// Opened says that a socket opened, and whether it will resume.
	Opened(socket uint64, edge string, resume bool)
	// Resumed says with which cursors it resumes.
	Resumed(socket uint64, cursors map[topology.ChannelID]topology.Rev)
	// Came is one event as it came; raw must not be kept or changed.
	Came(socket uint64, raw []byte)
	// Closed says that a socket ended.
	Closed(socket uint64, err error)
	// Failed says that an attempt to open one failed.
	Failed(edge string, err error)
}

// Observe sets the stream's observer; before Run.
func (s *Stream) Observe(o Observer) { s.observer = o }

// nopObserver is the observer of most streams.
type nopObserver struct{}

func (nopObserver) Opened(uint64, string, bool)                         {}
func (nopObserver) Resumed(uint64, map[topology.ChannelID]topology.Rev) {}
func (nopObserver) Came(uint64, []byte)                                 {}
func (nopObserver) Closed(uint64, error)                                {}
func (nopObserver) Failed(string, error)                                {}
