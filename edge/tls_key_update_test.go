package edge_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"regexp"
	"testing"
	"time"

	"parley/internal/wire/frame"
)

// recordWriter builds a client's TLS 1.3 records from its logged secret (RFC 8446, sections 5.2 and
// 7), because crypto/tls has no API that sends a KeyUpdate.
type recordWriter struct {
	t      *testing.T
	secret []byte
	seq    uint64
}

const (
	recordHandshake = 22
	recordData      = 23
)

func openWithRecordWriter(t *testing.T) (*tlsEdge, *tlsSocket, *recordWriter) {
	t.Helper()
	e := newTLSEdge(t, tls.VersionTLS13)
	var keyLog bytes.Buffer
	e.client.KeyLogWriter = &keyLog
	s := e.open(t)
	if suite := s.tls.ConnectionState().CipherSuite; suite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skipf("this CPU prefers %s", tls.CipherSuiteName(suite))
	}
	secret, err := hex.DecodeString(regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)`).FindStringSubmatch(keyLog.String())[1])
	if err != nil {
		t.Fatal(err)
	}
	return e, s, &recordWriter{t: t, secret: secret, seq: 1} // record 0 was the HTTP request
}

func (w *recordWriter) derive(label string, size byte) []byte {
	label = "tls13 " + label
	b, err := hkdf.Expand(sha256.New, w.secret, string([]byte{0, size, byte(len(label))})+label+"\x00", int(size))
	if err != nil {
		w.t.Fatal(err)
	}
	return b
}

func (w *recordWriter) record(kind byte, data ...byte) []byte {
	block, err := aes.NewCipher(w.derive("key", 16))
	if err != nil {
		w.t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		w.t.Fatal(err)
	}
	nonce := w.derive("iv", 12)
	binary.BigEndian.PutUint64(nonce[4:], binary.BigEndian.Uint64(nonce[4:])^w.seq)
	w.seq++
	header := binary.BigEndian.AppendUint16([]byte{recordData, 3, 3}, uint16(len(data)+1+gcm.Overhead()))
	return gcm.Seal(bytes.Clone(header), nonce, append(data, kind), header)
}

// keyUpdate returns a KeyUpdate that requests a response, divided into two records.
func (w *recordWriter) keyUpdate() (first, second []byte) {
	first, second = w.record(recordHandshake, 24, 0), w.record(recordHandshake, 0, 1, 1)
	w.secret, w.seq = w.derive("traffic upd", sha256.Size), 0
	return first, second
}

// The client can decrypt the pongs only if the edge's KeyUpdate precedes them.
func TestTLS_KeyUpdate(t *testing.T) {
	t.Parallel()
	_, s, w := openWithRecordWriter(t)
	for range 3 {
		first, second := w.keyUpdate()
		for _, b := range [][]byte{first, second, w.record(recordData, pingMessage("updated")...)} {
			s.transmit(b)
			<-time.After(time.Millisecond) // keep the segments from coalescing
		}
		s.ponged("updated")
	}
}

// A client cannot make the edge hold an unlimited number of KeyUpdate responses.
func TestTLS_KeyUpdateResponsesAreBounded(t *testing.T) {
	e, s, w := openWithRecordWriter(t)
	var b []byte
	for range 400 {
		first, second := w.keyUpdate()
		b = bytes.Join([][]byte{b, first, second, w.record(recordData, masked(0x8a, "")...)}, nil) // a pong causes no write
	}
	_, _ = s.wire.Write(b) // the edge may close the connection before the end
	await[frame.Close](e.g, 1)
}
