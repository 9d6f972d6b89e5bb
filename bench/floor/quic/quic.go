// Package quic is the baseline for the edge-to-gateway link benchmark: an echo over a single raw
// quic-go stream on loopback, without framing or multiplexing.
package quic

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"

	"github.com/quic-go/quic-go"

	"parley/internal/problem"
)

const (
	alpn        = "parley-floor"
	readBytes   = 32 << 10
	streamBytes = 256 << 10
	connBytes   = 16 << 20
)

// Echo is a connection to an in-process echo server.
type Echo struct {
	conn    *quic.Conn
	stream  *quic.Stream
	release []func()
	work    sync.WaitGroup
	joined  []byte
}

// config returns a QUIC configuration with the same flow control windows as Parley's links.
func config() *quic.Config {
	return &quic.Config{
		InitialStreamReceiveWindow: streamBytes, MaxStreamReceiveWindow: streamBytes,
		InitialConnectionReceiveWindow: connBytes, MaxConnectionReceiveWindow: connBytes,
	}
}

// Dial starts an echo server and connects to it. All messages have the given size. onEcho receives
// each echoed message and must not retain it.
func Dial(ctx context.Context, server, client *tls.Config, size int, onEcho func([]byte)) (_ *Echo, err error) {
	e := &Echo{}
	defer func() {
		if err != nil {
			e.Close()
			err = problem.Wrap(err, problem.Unavailable, "cannot set up the baseline QUIC echo")
		}
	}()
	serverSide, err := e.transport()
	if err != nil {
		return nil, err
	}
	listener, err := serverSide.Listen(withALPN(server), config())
	if err != nil {
		return nil, err
	}
	e.release = append(e.release, func() { _ = listener.Close() })
	e.work.Go(func() { serve(ctx, listener) })
	clientSide, err := e.transport()
	if err != nil {
		return nil, err
	}
	if e.conn, err = clientSide.Dial(ctx, serverSide.Conn.LocalAddr(), withALPN(client), config()); err != nil {
		return nil, err
	}
	if e.stream, err = e.conn.OpenStreamSync(ctx); err != nil {
		return nil, err
	}
	e.work.Go(func() {
		b := make([]byte, size)
		for {
			if _, err := io.ReadFull(e.stream, b); err != nil {
				return // expected after Close
			}
			onEcho(b)
		}
	})
	return e, nil
}

func (e *Echo) transport() (*quic.Transport, error) {
	socket, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, err
	}
	t := &quic.Transport{Conn: socket}
	e.release = append(e.release, func() { _ = t.Close() }, func() { _ = socket.Close() })
	return t, nil
}

func withALPN(c *tls.Config) *tls.Config {
	c = c.Clone()
	c.NextProtos = []string{alpn}
	c.MinVersion = tls.VersionTLS13
	return c
}

func serve(ctx context.Context, l *quic.Listener) {
	c, err := l.Accept(ctx)
	if err != nil {
		return // the client side reports the error
	}
	s, err := c.AcceptStream(ctx)
	if err != nil {
		return // as above
	}
	b := make([]byte, readBytes)
	for {
		n, err := s.Read(b)
		if n > 0 {
			if _, err := s.Write(b[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return // expected after Close
		}
	}
}

// Send sends the messages in a single write.
func (e *Echo) Send(messages [][]byte) error {
	e.joined = e.joined[:0]
	for _, m := range messages {
		e.joined = append(e.joined, m...)
	}
	_, err := e.stream.Write(e.joined)
	return err
}

// Close closes the connection and the server, and waits for their goroutines.
func (e *Echo) Close() {
	if e.conn != nil {
		_ = e.conn.CloseWithError(0, "") // best-effort cleanup
	}
	for _, release := range e.release {
		release()
	}
	e.work.Wait()
}
