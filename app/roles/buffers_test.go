package roles

import (
	"strings"
	"testing"
)

// TestSmallBuffers requests one buffer size that every system grants and one that none does.
func TestSmallBuffers(t *testing.T) {
	if said := udpBufferWarnings(4 << 10); said != nil {
		t.Errorf("warnings with sufficient buffers: %v", said)
	}
	if said := udpBufferWarnings(1 << 40); len(said) != 1 || !strings.Contains(said[0], "sysctl -w net.core.rmem_max=7500000") {
		t.Errorf("warnings with insufficient buffers: %v", said)
	}
}
