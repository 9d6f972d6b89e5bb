package edge

import (
	"bufio"
	"bytes"
	"net"
	"net/http"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/problem"
)

// upgrade is the result of a WebSocket handshake.
type upgrade struct {
	ws   *websocket.Conn
	conn *upgradedConn // the connection as seen by gorilla
	br   *bufio.Reader // gorilla's reader; a polled socket has a buffer only while it is being read
}

// upgradeSocket performs the WebSocket handshake, giving gorilla a reader that uses pooled buffers.
func upgradeSocket(upgrader *websocket.Upgrader, buffers *readBufferPool, w http.ResponseWriter, r *http.Request, header http.Header) (upgrade, error) {
	u := &upgradeWriter{ResponseWriter: w, br: &bufio.Reader{}}
	in := buffers.get(nil, nil)
	in.attach(u.br)
	ws, err := upgrader.Upgrade(u, r, header)
	in.detach(u.br)
	buffers.put(in)
	if err != nil {
		return upgrade{}, err
	}
	u.conn.handshakeDone = true
	return upgrade{ws: ws, conn: u.conn, br: u.br}, nil
}

// warnOfMissingUpgrade logs the first WebSocket handshake whose hop-by-hop headers a proxy has removed. It
// ignores other requests, so that a crawler cannot use up the warning.
func (e *Edge) warnOfMissingUpgrade(r *http.Request) {
	if r.Header.Get("Sec-WebSocket-Key") == "" {
		return
	}
	e.upgradeWarning.Do(func() {
		e.log.Warn("a WebSocket request to /connect arrived without Upgrade, so clients cannot receive messages; make the reverse proxy use HTTP/1.1 and forward the Upgrade and Connection headers",
			"peer", r.RemoteAddr, "protocol", r.Proto)
	})
}

// upgradeWriter replaces the bufio.Reader of the hijacked connection with br. gorilla keeps using
// that reader, which lets the edge attach pooled buffers to it.
type upgradeWriter struct {
	http.ResponseWriter
	br   *bufio.Reader
	conn *upgradedConn
}

// upgradedConn lets gorilla write only the handshake. Close frames that gorilla writes later could
// interleave with writes from the send queue, so they are captured for the socket to send.
type upgradedConn struct {
	net.Conn
	handshakeDone bool
	captured      []byte
}

// Write implements net.Conn.
func (u *upgradedConn) Write(b []byte) (int, error) {
	if !u.handshakeDone {
		return u.Conn.Write(b)
	}
	u.captured = bytes.Clone(b)
	return len(b), nil
}

// SetWriteDeadline implements net.Conn.
func (u *upgradedConn) SetWriteDeadline(t time.Time) error {
	if u.handshakeDone {
		return nil // the send queue manages write deadlines
	}
	return u.Conn.SetWriteDeadline(t)
}

// Hijack implements http.Hijacker.
func (u *upgradeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	h, ok := u.ResponseWriter.(http.Hijacker)
	if !ok {
		return nil, nil, problem.New(problem.Internal, "cannot upgrade to WebSocket: the connection does not support hijacking")
	}
	c, brw, err := h.Hijack()
	if err == nil && brw.Reader.Buffered() == 0 { // otherwise gorilla rejects the upgrade
		brw.Reader = u.br
	}
	if err != nil {
		return nil, nil, err
	}
	u.conn = &upgradedConn{Conn: c}
	return u.conn, brw, nil
}
