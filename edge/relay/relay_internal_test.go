package relay

import (
	"bufio"
	"bytes"
	"testing"
)

func FuzzReadItem(f *testing.F) {
	f.Add([]byte("\x00\x02hi\x00\x00"))
	f.Add([]byte("\xff\xffhi"))
	f.Fuzz(func(t *testing.T, in []byte) {
		b, err := readItem(bufio.NewReader(bytes.NewReader(in)))
		if err == nil && (len(b) > maxPacket || !bytes.HasPrefix(in[2:], b)) {
			t.Errorf("read %q from %q", b, in)
		}
	})
}
