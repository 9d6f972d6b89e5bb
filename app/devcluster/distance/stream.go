package distance

import (
	"net"
	"time"
)

// stream is a TCP connection to another region, relayed through a pipe that delays both directions.
type stream struct {
	net.Conn
	remote net.Conn
}

// LocalAddr implements net.Conn.
func (s stream) LocalAddr() net.Addr { return s.remote.LocalAddr() }

// RemoteAddr implements net.Conn.
func (s stream) RemoteAddr() net.Addr { return s.remote.RemoteAddr() }

const (
	chunkSize = 32 << 10
	maxChunks = 256 // in flight per direction; further writes block
)

type chunk struct {
	due  time.Time
	data []byte
}

func (r *Regions) stream(remote net.Conn) net.Conn {
	near, end := net.Pipe()
	go r.relay(end, remote) // both goroutines exit when either connection closes
	go r.relay(remote, end)
	return stream{near, remote}
}

// relay copies bytes in one direction with a delay until either side closes.
func (r *Regions) relay(from, to net.Conn) {
	sent := make(chan chunk, maxChunks)
	go func() {
		defer close(sent)
		for {
			b := make([]byte, chunkSize)
			n, err := from.Read(b)
			sent <- chunk{time.Now().Add(r.delay), b[:n]}
			if err != nil {
				return
			}
		}
	}()
	var err error
	for p := range sent {
		if wait := time.Until(p.due); wait > 0 {
			<-time.After(wait)
		}
		if err == nil && len(p.data) > 0 {
			if _, err = to.Write(p.data); err != nil {
				_ = from.Close() // propagate the failure to the sender
			}
		}
	}
	_ = to.Close() // propagate the close
}
