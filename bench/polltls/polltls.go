// Package polltls runs crypto/tls on sockets that an epoll loop owns, without a goroutine per
// connection. The handshake blocks on the socket. After it, the caller does the I/O and passes the
// bytes through Encrypt and Decrypt.
package polltls

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"

	"golang.org/x/sys/unix"
)

// Conn holds the TLS state of one socket. It is not safe for concurrent use.
type Conn struct {
	tls       *tls.Conn
	transport transport
}

// Client performs a client handshake on fd, which must be a blocking socket with I/O timeouts.
func Client(ctx context.Context, fd int, cfg *tls.Config) (*Conn, error) {
	return handshake(ctx, fd, cfg, tls.Client)
}

// Server performs a server handshake on fd, which must be a blocking socket with I/O timeouts. The
// handshake may read ahead, so the caller must call Decrypt once before it waits for input.
func Server(ctx context.Context, fd int, cfg *tls.Config) (*Conn, error) {
	return handshake(ctx, fd, cfg, tls.Server)
}

func handshake(ctx context.Context, fd int, cfg *tls.Config, side func(net.Conn, *tls.Config) *tls.Conn) (*Conn, error) {
	c := &Conn{transport: transport{fd: fd}}
	c.tls = side(&c.transport, cfg)
	if err := c.tls.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	c.transport.inMemory = true
	return c, nil
}

// Encrypt appends the TLS records for plaintext to dst.
func (c *Conn) Encrypt(dst, plaintext []byte) ([]byte, error) {
	c.transport.out = append(dst, c.transport.out...) // Decrypt may have queued a response to a key update
	_, err := c.tls.Write(plaintext)
	dst, c.transport.out = c.transport.out, nil
	return dst, err
}

// minReadBytes is the least free capacity that Decrypt offers to one read.
const minReadBytes = 4096

// Decrypt appends the plaintext of all complete records to dst, and keeps an incomplete record for
// the next call.
func (c *Conn) Decrypt(dst, ciphertext []byte) ([]byte, error) {
	c.transport.in = ciphertext
	for {
		dst = slices.Grow(dst, minReadBytes)
		n, err := c.tls.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if errors.Is(err, unix.EAGAIN) {
			return dst, nil
		}
		if err != nil {
			return dst, err
		}
	}
}

// transport is the connection under a tls.Conn: the socket during the handshake, and two buffers
// after it.
type transport struct {
	net.Conn // nil: nothing here makes crypto/tls ask for addresses or set deadlines

	fd       int
	inMemory bool
	in, out  []byte
}

// Read implements net.Conn. EAGAIN is a temporary net.Error, after which crypto/tls can resume.
func (t *transport) Read(b []byte) (int, error) {
	if t.inMemory {
		if len(t.in) == 0 {
			return 0, unix.EAGAIN
		}
		n := copy(b, t.in)
		t.in = t.in[n:]
		return n, nil
	}
	for {
		n, err := unix.Read(t.fd, b)
		if n == 0 && err == nil {
			return 0, io.EOF
		}
		if !errors.Is(err, unix.EINTR) {
			return max(n, 0), err
		}
	}
}

// Write implements net.Conn.
func (t *transport) Write(b []byte) (written int, _ error) {
	if t.inMemory {
		t.out = append(t.out, b...)
		return len(b), nil
	}
	for written < len(b) {
		n, err := unix.Write(t.fd, b[written:])
		if err != nil && !errors.Is(err, unix.EINTR) {
			return written, err
		}
		written += max(n, 0)
	}
	return written, nil
}

// Close implements net.Conn. It interrupts a canceled handshake; the caller closes the socket.
func (t *transport) Close() error { return unix.Shutdown(t.fd, unix.SHUT_RDWR) }
