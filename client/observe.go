package client

import "parley/internal/topology"

// Observer receives the activity of a stream's sockets, for example to record a history. Sockets
// are numbered from 1. The methods are called in order from one goroutine and must return quickly.
type Observer interface {
	// Opened is called when a socket opens. resume reports whether it will resume from cursors.
	Opened(socket uint64, edge string, resume bool)
	// Resumed is called with the cursors that the socket resumes from.
	Resumed(socket uint64, cursors map[topology.ChannelID]topology.Rev)
	// Came is called for each received event. It must not retain or modify raw.
	Came(socket uint64, raw []byte)
	// Closed is called when a socket closes.
	Closed(socket uint64, err error)
	// Failed is called when a connection attempt fails.
	Failed(edge string, err error)
}

// Observe sets the stream's observer. It must be called before Run.
func (s *Stream) Observe(o Observer) { s.observer = o }

// nopObserver is the default Observer.
type nopObserver struct{}

func (nopObserver) Opened(uint64, string, bool)                         {}
func (nopObserver) Resumed(uint64, map[topology.ChannelID]topology.Rev) {}
func (nopObserver) Came(uint64, []byte)                                 {}
func (nopObserver) Closed(uint64, error)                                {}
func (nopObserver) Failed(string, error)                                {}
