package edge

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
)

// transportListener accepts connections for a TLS server whose WebSockets the edge can poll.
type transportListener struct{ net.Listener }

// Accept implements net.Listener.
func (l transportListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &tlsTransport{Conn: c}, nil
}

// tlsTransport is the connection below a tls.Conn. It passes everything through until a WebSocket
// takes it over. From then on the edge performs the socket I/O, and crypto/tls only converts bytes:
//
//   - Reads can fail with errWouldBlock. crypto/tls treats a temporary error like an expired read
//     deadline: it keeps an incomplete record and continues with the next Read.
//   - Writes go to memory, because any write error is permanent for crypto/tls. It therefore never
//     waits while it holds its write lock, which the poll loop needs to respond to a KeyUpdate.
type tlsTransport struct {
	net.Conn
	tls    *tls.Conn   // nil until takeOverTLS
	source *readBuffer // set during decrypt

	mu         sync.Mutex
	records    []byte // output of crypto/tls that the send queue has not collected
	encrypting bool
}

// controlRecordsBytesMax limits the alerts and KeyUpdate responses that crypto/tls writes while it
// reads. They are sent ahead of the next frame, which is all that RFC 8446, section 4.6.3 requires.
const controlRecordsBytesMax = 4 << 10

var errControlRecords = errors.New("cannot queue TLS record: the client requested too many key updates")

// takeOverTLS redirects the writes of c to memory and returns its transport. It returns nil and
// changes nothing unless c is a TLS connection from a transportListener, on a raw socket. No other
// goroutine may be using c.
func takeOverTLS(c net.Conn) *tlsTransport {
	secure, ok := c.(*tls.Conn)
	if !ok {
		return nil
	}
	t, ok := secure.NetConn().(*tlsTransport)
	if !ok || rawSocket(t.Conn) == nil {
		return nil
	}
	t.tls = secure
	return t
}

// Read implements net.Conn.
func (t *tlsTransport) Read(b []byte) (int, error) {
	if t.source != nil {
		return t.source.readSocket(b)
	}
	return t.Conn.Read(b)
}

// Write implements net.Conn.
func (t *tlsTransport) Write(b []byte) (int, error) {
	if t.tls == nil {
		return t.Conn.Write(b)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.encrypting && len(t.records)+len(b) > controlRecordsBytesMax {
		return 0, errControlRecords
	}
	t.records = append(t.records, b...)
	return len(b), nil
}

// decrypt reads plaintext into b, taking ciphertext from source as needed. crypto/tls may hold
// further records until it has returned errWouldBlock. Only the socket's reader may call it.
func (t *tlsTransport) decrypt(b []byte, source *readBuffer) (int, error) {
	t.source = source
	n, err := t.tls.Read(b)
	t.source = nil
	return n, err
}

// encrypt replaces the contents of buf with the waiting control records and the records for b. The
// caller must be the socket's only writer, and must send all of buf before it encrypts more.
func (t *tlsTransport) encrypt(buf *[]byte, b []byte) error {
	t.mu.Lock()
	t.records, t.encrypting = append((*buf)[:0], t.records...), true
	t.mu.Unlock()
	_, err := t.tls.Write(b)
	*buf = t.collect()
	return err
}

// closeNotify returns the last records of the connection, including any alert that reports an
// error. The caller must be the socket's only writer.
func (t *tlsTransport) closeNotify() []byte {
	_ = t.tls.CloseWrite() // the connection is closed next, with or without the alert
	return t.collect()
}

func (t *tlsTransport) collect() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	records := t.records
	t.records, t.encrypting = nil, false
	return records
}
